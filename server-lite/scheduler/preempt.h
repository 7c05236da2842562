// SPDX-License-Identifier: Apache-2.0
// Preemption: which allocations of other jobs have to leave a node so that a more important one fits. Used by
// Placer. Pure.
#pragma once
#include <functional>
#include <map>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// A job preempts only jobs whose priority is at least this much lower.
inline constexpr int64_t kPreemptionDelta = 10;

// By the scheduler's configuration; without one only system jobs do.
bool may_preempt(const model::SchedulerConfiguration& config, std::string_view job_type);
bool is_preemptible(const AllocRecord& record, const model::Job& by);
// The priority that it counts with: none when it was told to stop anyway.
int64_t victim_priority(const AllocRecord& record);

struct PreemptionInput {
    NodeUsage usage;                   // of the node, with all of them
    std::vector<AllocPtr> candidates;  // preemptible
    model::Comparable missing;         // of cpu, memory and disk; 0 or less: there is enough
    // How many of its group the plan has preempted already.
    std::function<int64_t(const AllocRecord&)> preempted;
    std::function<bool(const NodeUsage&)> fits;
};

// Lowest priority first, and among equals those whose size is closest to what is missing; none of them could
// stay. Empty: there is no room even without all candidates.
std::vector<AllocPtr> choose_victims(PreemptionInput crowd);

// Nomad's score for these victims, from 0 to 1.
double preemption_score(const std::vector<AllocPtr>& victims);

}  // namespace drover::server
