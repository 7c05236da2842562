// SPDX-License-Identifier: Apache-2.0
// Finds the resource of which a group requests more than any node has. Pure.
#pragma once
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns the request, such as "64 cores", or an empty string if there is none or no node is ready. The
// nodes' own sizes are left out, because the reader may lack access to nodes.
std::string describe_oversize(const State& state, const model::Job& job, const model::TaskGroup& group);

}  // namespace drover::server
