// SPDX-License-Identifier: Apache-2.0
// Finds out what keeps a job from making progress. The result reveals nothing beyond the `read-job`
// capability. Pure.
#pragma once
#include "base/clock.h"
#include "server-lite/diagnosis/job_diagnosis.h"
#include "server-lite/diagnosis/tracked_time.h"

namespace drover::server {

// Returns at most one wait of each kind.
std::vector<JobBlocker> job_waits(const State& state, const model::Job& job, TrackedTime& time);
// Returns the longest wait of a task in the runs of a periodic or parameterized job.
std::optional<JobBlocker> longest_wait_of_runs(const State& state, const model::Job& job, TrackedTime& time);

inline constexpr int64_t kWaitReportedAfterNs = kMinute;
JobBlocker make_wait(const char* kind, std::string_view description, int64_t time,
                     const std::string& alloc_id);
bool has_templates(const model::TaskGroup& group);

}  // namespace drover::server
