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
// Returns the allocation's priority as a preemption victim: its job's priority, or 0 if it is already
// stopping.
int64_t victim_priority(const AllocRecord& record);

struct PreemptionInput {
    NodeUsage usage;                   // the node's usage, including all candidates
    std::vector<AllocPtr> candidates;  // the preemptible allocations
    model::Comparable missing;         // CPU, memory and disk shortfall; 0 or less means enough
    // Returns how many allocations the plan has already preempted from the given allocation's task group.
    std::function<int64_t(const AllocRecord&)> preempted;
    std::function<bool(const NodeUsage&)> fits;
};

// Chooses the allocations to preempt. Prefers the lowest priority, then the size closest to the missing
// resources, and spares any victim that turns out unnecessary. Returns an empty list if even evicting all
// candidates is not enough.
std::vector<AllocPtr> choose_victims(PreemptionInput input);

// Scores a preemption from 0 to 1, using Nomad's formula. Victims with lower priorities give a higher score.
double preemption_score(const std::vector<AllocPtr>& victims);

}  // namespace drover::server
