// SPDX-License-Identifier: Apache-2.0
// Keeps batch work off the capacity that a replica's replacement or revert may need. Pure.
#pragma once
#include <optional>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

struct KeptCapacity {
    model::Allocation on_node;
    std::optional<model::Allocation> in_quota;  // less, if the replica also uses quota on another node
};

// Returns what counts as used when `job` is placed: the resources of failed replicas, and what an update has
// taken from a replica whose new version is not healthy.
std::vector<KeptCapacity> kept_capacity(const State& state, const model::Job& job);

}  // namespace drover::server
