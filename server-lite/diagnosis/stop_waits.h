// SPDX-License-Identifier: Apache-2.0
// Finds the updates, drains and template changes that the stop budget holds back. Pure.
#pragma once
#include "server-lite/diagnosis/job_diagnosis.h"
#include "server-lite/diagnosis/tracked_time.h"
#include "server-lite/serving/stop_budget.h"

namespace drover::server {

// What a running deployment can do about a group's allocations of other versions.
struct UpdateOutlook {
    bool may_proceed = false;
    std::optional<StopRefusal> refusal = {};  // neither is set if there are none to replace
};
UpdateOutlook update_outlook(const State& state, const model::Deployment& deployment, const std::string& name,
                             int64_t now);

// Returns at most one wait of each kind, with its cause, its deadline and the way to override it.
std::vector<JobBlocker> stop_waits(const State& state, const model::Job& job, TrackedTime& time);

}  // namespace drover::server
