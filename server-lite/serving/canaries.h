// SPDX-License-Identifier: Apache-2.0
// Canary rules that the scheduler, the leader and the FSM share. Pure.
#pragma once
#include <string>
#include <string_view>

#include "server-lite/state/state.h"

namespace drover::server {

// Whether the group has unpromoted canaries. Its old allocations keep running until the promotion.
bool awaits_promotion(const model::DeploymentState& group);
// Returns how many of the group's allocations must be healthy: the canary count before promotion, and
// otherwise the desired total.
int64_t wanted_healthy(const model::DeploymentState& group);
// Counts the canaries that are healthy and still running. The deployment's own healthy count also includes
// canaries that were lost after becoming healthy.
int64_t healthy_canaries(const State& state, const model::Deployment& deployment, std::string_view group);
// Returns the Nomad-compatible status description of a running deployment.
std::string running_description(const model::Deployment& deployment);

}  // namespace drover::server
