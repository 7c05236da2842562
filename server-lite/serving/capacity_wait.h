// SPDX-License-Identifier: Apache-2.0
// A deployment judges a version's tasks, and not whether the cluster has capacity for all replicas. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns true if a service's group has a replica that fits nowhere, while all that the deployment has placed
// are healthy.
bool waits_only_for_capacity(const State& state, const model::Deployment& deployment,
                             const std::string& group);

}  // namespace drover::server
