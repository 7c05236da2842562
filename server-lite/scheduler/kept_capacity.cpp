// SPDX-License-Identifier: Apache-2.0
// Placer: keeps batch work off the capacity that a failed replica's replacement is about to need.
#include "base/clock.h"
#include "model/status.h"
#include "server-lite/scheduler/fallback.h"
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/scheduler/preempt.h"
#include "server-lite/state/stop_budget.h"

namespace drover::server {
namespace {

constexpr int64_t kShortRescheduleDelayNs = 2 * kMinute;

// Depends on the state alone, so that leader/effects.cpp can tell when the capacity is released.
bool replacement_is_near(const State& state, const JobPtr& owner, const AllocRecord& failed) {
    const auto& job = *owner;
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    if (deployment && deployment->status() == model::kDeploymentRunning) return true;
    // A failed or paused update awaits a revert or a correction.
    if (Fallback(state, owner).version_in_use()) return true;
    const auto eval = state.eval(failed.alloc->followup_eval_id());
    return (eval && eval->status() == model::kEvalStatusPending &&
            eval->wait_until() - eval->create_time() <= kShortRescheduleDelayNs) ||
           awaits_scheduling(state, job);
}

}  // namespace

void Placer::keep_capacity_for_replicas() {
    if (!model::runs_to_completion(job_.type())) return;
    std::map<std::string, QuotaHeadroom> quotas;
    for (const auto& failed : failed_replicas(state_)) {
        const auto owner = state_.job(failed->brief.ns, failed->brief.job_id);
        if (!owner || owner->stop() || holds_resources(*failed) ||
            (preempts_ && job_.priority() - owner->priority() >= kPreemptionDelta) ||
            !replacement_is_near(state_, owner, *failed))
            continue;
        // Failing must not let a team hold more than its quota.
        auto& quota = quotas.try_emplace(QuotaHeadroom(state_, *owner).name(), state_, *owner).first->second;
        quota.add(*failed->alloc);
        if (!quota.lacks({state_, *owner}).empty()) continue;
        if (quota.name() == quota_.name()) quota_.add(*failed->alloc);
        if (auto* column = column_of(failed->brief.node_id))
            add_usage(column->change_usage(), *failed->alloc);
    }
}

}  // namespace drover::server
