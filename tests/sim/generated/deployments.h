// SPDX-License-Identifier: Apache-2.0
// A failed deployment excuses a service from converging, so each failure must have a cause in its tasks.
#pragma once
#include "server-lite/state/state.h"
#include "tests/sim/generated/ledger.h"

namespace drover::server::sim::generated {

// Checks the deployments that have reached their progress deadline since `before`.
void check_failed_deployments(Ledger& ledger, const State& before, const State& state);

}  // namespace drover::server::sim::generated
