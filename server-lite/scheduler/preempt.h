// SPDX-License-Identifier: Apache-2.0
// Chooses which allocations to evict from a node so that a higher-priority one fits. Used by Placer. Pure.
#pragma once
#include <functional>
#include <map>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// A job preempts only jobs whose priority is at least this much lower.
inline constexpr int64_t kPreemptionDelta = 10;

// Returns true if the scheduler configuration lets this job type preempt. By default, only system jobs do.
bool may_preempt(const model::SchedulerConfiguration& config, std::string_view job_type);
bool is_preemptible(const AllocRecord& record, const model::Job& by);
// Returns the job's priority, or 0 if the allocation is already stopping.
int64_t victim_priority(const AllocRecord& record);

struct PreemptionInput {
    NodeUsage usage;                   // the node's usage, including all candidates
    std::vector<AllocPtr> candidates;  // the preemptible allocations
    model::Comparable missing;         // CPU, memory and disk shortfall; 0 or less means enough
    // Returns how many allocations of that group the plan has already preempted.
    std::function<int64_t(const AllocRecord&)> preempted;
    std::function<bool(const NodeUsage&)> fits;
};

// Picks the lowest priorities first, then the sizes closest to the shortfall, and spares any victim that is
// not needed. Empty if even evicting all candidates is not enough.
std::vector<AllocPtr> choose_victims(PreemptionInput input);

// Nomad's score for these victims, from 0 to 1.
double preemption_score(const std::vector<AllocPtr>& victims);

}  // namespace drover::server
