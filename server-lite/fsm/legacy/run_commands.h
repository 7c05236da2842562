// SPDX-License-Identifier: Apache-2.0
// Applies commands as servers do below Feature::RunResults. They keep a run's progress by moving its finished
// allocations into each new job version. Frozen: released logs must replay to the same state.
#pragma once
#include "proto/raft/command.pb.h"
#include "server-lite/fsm/state_writer.h"

namespace drover::server::legacy {

void continue_run(StateWriter& w, const model::Job& before);
Status retry_run(StateWriter& w, const JobPtr& before, const cmd::RunControl& command);

// These three check the feature level themselves.

// Returns the job version in which an allocation that is ending counts as finished.
JobPtr version_to_finish_in(const State& state, const AllocRecord& record);
// Returns true if an allocation that was to migrate has completed first.
bool finished_before_moving(const State& state, const AllocRecord& record);
// Stores the results and records of the runs that an older feature level has left without.
void migrate_runs(StateWriter& w);

}  // namespace drover::server::legacy
