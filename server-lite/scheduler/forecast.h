// SPDX-License-Identifier: Apache-2.0
// Finds the earliest time at which a waiting batch job's next allocation or gang fits, and its nodes.
// Resource totals give a lower bound. The job's own scheduler then runs on the cluster as it will be at that
// time, so a forecast obeys every placement rule. Pure.
#pragma once
#include "server-lite/scheduler/scheduler.h"

namespace drover::server {

// `failed` is the evaluation with its latest placement failures. `input.queue` must be set.
model::Forecast make_forecast(const ScheduleInput& input, const model::Job& job,
                              const model::Evaluation& failed);
// Reports only whether the evaluation failed for lack of quota alone: the outcome is QUOTA, NEVER_FITS or
// UNKNOWN.
model::Forecast quota_forecast(const model::Evaluation& failed);

// Returns true if the evaluation's placements wait for nodes that are missing since a restore.
bool awaits_restore(const model::Evaluation& eval);

}  // namespace drover::server
