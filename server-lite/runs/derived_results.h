// SPDX-License-Identifier: Apache-2.0
// Derives the results of a run from its allocations, as servers do below Feature::RunResults. legacy/ defines
// these functions. Frozen: the FSM stores what they return, so released logs replay to the same state only if
// they do not change.
#pragma once
#include "server-lite/runs/run_slots.h"

namespace drover::server::legacy {

// Returns the results of a job whose summary has none. `summary` may be null.
RunResults derive_results(const State& state, const model::Job& job, const model::JobSummary* summary);
// Judges each index by its latest attempt.
RunSlots judge_slots(const RunInput& in);
// Returns true if the current version of a dead job did all its work, as decided below Feature::Runs.
// Allocations that were replaced do not count.
bool completed_all_work(const model::Job& job, const std::vector<AllocPtr>& allocs);

}  // namespace drover::server::legacy
