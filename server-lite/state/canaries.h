// SPDX-License-Identifier: Apache-2.0
// Canary rules that the scheduler, the leader and the FSM share. Pure.
#pragma once
#include <string>
#include <string_view>

#include "server-lite/state/state.h"

namespace drover::server {

// Whether the group has unpromoted canaries. Its old allocations keep running until the promotion.
bool awaits_promotion(const model::DeploymentState& group);
// Returns how many allocations must be healthy in the deployment's current phase.
int64_t wanted_healthy(const model::DeploymentState& group);
// Counts the live, healthy canaries. The deployment's own counter also includes those lost since.
int64_t healthy_canaries(const State& state, const model::Deployment& deployment, std::string_view group);
// Returns the Nomad-compatible status description of a running deployment.
std::string running_description(const model::Deployment& deployment);

}  // namespace drover::server
