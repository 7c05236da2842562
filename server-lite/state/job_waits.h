// SPDX-License-Identifier: Apache-2.0
// Finds out what keeps a job from making progress. The result reveals nothing beyond the `read-job`
// capability. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns at most one wait of each kind. `now` is in Unix ns.
std::vector<model::JobWait> job_waits(const State& state, const model::Job& job, int64_t now);
// Also returns the longest wait of a task in the runs of a periodic or parameterized job.
std::vector<model::JobWait> job_and_run_waits(const State& state, const model::Job& job, int64_t now);

}  // namespace drover::server
