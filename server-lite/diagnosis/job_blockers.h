// SPDX-License-Identifier: Apache-2.0
// The one answer to what keeps a job from running as submitted. The cluster's problems, their metric, `job
// status` and the web UI all show it. It reveals nothing beyond the `read-job` capability. Pure.
#pragma once
#include "proto/model/forecast.pb.h"
#include "server-lite/diagnosis/job_diagnosis.h"
#include "server-lite/diagnosis/tracked_time.h"

namespace drover::server {

// Explaining a blocked batch job takes a forecast, which is expensive. Returns how many one report may make.
size_t forecasts_per_report(const State& state);
// Of the blockers that are not waits, the last explains the health status best. `health` must be from the
// same state. A result that depends on rows that ChangedJobs does not attribute to this job must expire
// `time`.
std::vector<JobBlocker> job_blockers(const State& state, const JobPtr& job, const model::JobHealth& health,
                                     TrackedTime& time, size_t& forecasts_left);

// Explains why a blocked batch job waits. The kind is the reason that the queue shows.
JobBlocker queue_blocker(const model::Evaluation& eval, const model::Forecast& forecast);

}  // namespace drover::server
