// SPDX-License-Identifier: Apache-2.0
// Finds the resource of which a group requests an amount that no node can give. Pure.
#pragma once
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns the request, such as "64 cores", or an empty string if there is none or no node is ready. The
// nodes' own sizes are left out, because the reader may lack access to nodes.
std::string describe_oversize(const State& state, const model::Job& job, const model::TaskGroup& group);

// Returns text such as "requests 3 of device "npu", but ..." if nodes have enough matching devices, and
// none of their valid sets has that size. Otherwise returns an empty string.
std::string describe_invalid_count(const State& state, const model::RequestedDevice& request);
// Does the same for the group's first such request that has no fallback.
std::string describe_invalid_count(const State& state, const model::TaskGroup& group);

}  // namespace drover::server
