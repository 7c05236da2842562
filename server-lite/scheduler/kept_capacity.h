// SPDX-License-Identifier: Apache-2.0
// Keeps batch work off the capacity that a failed replica's replacement is about to need. Pure.
#pragma once
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns the failed replicas whose resources count as used when `job` is placed.
std::vector<AllocPtr> replicas_keeping_capacity(const State& state, const model::Job& job);

}  // namespace drover::server
