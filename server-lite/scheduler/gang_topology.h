// SPDX-License-Identifier: Apache-2.0
// Groups nodes into the topology domains (racks, blocks, NVLink domains) that a gang can run in. Pure.
#pragma once
#include <optional>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns the node's value of the topology that the group's gang requires. All members must run on nodes with
// the same value. It is "" for every node if nothing is required, and nullopt if the node has no value.
std::optional<std::string> required_domain(const model::Job& job, const model::TaskGroup& group,
                                           const model::Node& node);

}  // namespace drover::server
