// SPDX-License-Identifier: Apache-2.0
// Runs: the progress and the outcome of batch and sysbatch jobs. They are built from run_results.h. When
// a run ends, fsm/apply_runs.cpp stores its outcome in the job's summary, and a record in the table Runs.
// Pure.
#pragma once
#include <functional>

#include "server-lite/runs/run_results.h"
#include "server-lite/state/job_kind.h"
#include "server-lite/state/state.h"

namespace drover::server {

// Returns true if a task of the group has an `init` block.
bool has_init_task(const model::Job& job, std::string_view group);
// Returns how many run numbers a new job takes: one for each index of an array.
uint64_t run_numbers_taken(const model::Job& job);
// Returns true if the job is dead and none of its tasks is still stopping.
bool has_ended(const State& state, const model::Job& job);
// Returns true if the finished indexes of an array stay finished when `before` is updated to `after`.
bool keeps_progress(const model::Job& before, const model::Job& after, std::string_view group);
// Returns true if the summary has a hold, and something waits. `summary` may be null.
bool has_held_work(const model::JobSummary* summary);

struct RunOptions {
    // Lists each placed index by itself, with its allocation. Otherwise equal neighbours form ranges.
    bool details = false;
    // Whether a failed allocation will be replaced. Not needed for a run that has ended.
    std::function<bool(const model::Allocation&, const model::TaskGroup&)> is_rescheduled = nullptr;
    // Reports the run as cancelled at this moment, without waiting for its tasks to stop.
    bool purged = false;
};
// `summary` may be null.
model::Run run_of(const State& state, const model::Job& job, const model::JobSummary* summary,
                  const RunOptions& options = {});

// Returns the newest record of the job, or null.
RowPtr<Runs> latest_run_record(const State& state, std::string_view ns, std::string_view job_id);

}  // namespace drover::server
