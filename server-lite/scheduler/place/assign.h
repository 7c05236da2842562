// SPDX-License-Identifier: Apache-2.0
// Assigns an allocation its ports, reserved cores, devices and volumes on the node that was selected for it.
// Pure: dynamic ports come from the seed.
#pragma once
#include <optional>
#include <utility>

#include "server-lite/scheduler/place/node_fit.h"
#include "server-lite/scheduler/place/place_request.h"
#include "server-lite/scheduler/place/seeded.h"

namespace drover::server {

// Sets `out`, or returns why the node cannot take the allocation after all. check_fit() must have passed for
// `usage`; it does not look for dynamic ports.
Misfit assign_resources(const GroupView& group, const CandidateNode& node, const NodeUsage& usage,
                        Seeded& seeded, std::optional<PlaceOption>& out);

// Returns the first and last of the node's dynamic ports.
std::pair<int64_t, int64_t> dynamic_ports(const model::Node& node);

}  // namespace drover::server
