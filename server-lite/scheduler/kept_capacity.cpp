// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/kept_capacity.h"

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

std::vector<AllocPtr> replicas_keeping_capacity(const State& state, const model::Job& job) {
    if (!model::runs_to_completion(job.type())) return {};
    const bool preempts = may_preempt(state.config(), job.type());
    std::vector<AllocPtr> keeping;
    std::map<std::string, QuotaHeadroom> quotas;
    for (const auto& failed : failed_replicas(state)) {
        const auto owner = state.job(failed->brief.ns, failed->brief.job_id);
        if (!owner || owner->stop() || holds_resources(*failed) ||
            (preempts && job.priority() - owner->priority() >= kPreemptionDelta) ||
            !replacement_is_near(state, owner, *failed))
            continue;
        // Failing must not let a team hold more than its quota.
        auto& quota = quotas.try_emplace(QuotaHeadroom(state, *owner).name(), state, *owner).first->second;
        quota.add(*failed->alloc);
        if (quota.lacks({state, *owner}).empty()) keeping.push_back(failed);
    }
    return keeping;
}

void Placer::keep_capacity_for_replicas() {
    for (const auto& failed : replicas_keeping_capacity(state_, job_)) {
        if (quota_name_of(state_, failed->brief.ns) == quota_.name()) quota_.add(*failed->alloc);
        if (auto* column = column_of(failed->brief.node_id))
            add_usage(column->change_usage(), *failed->alloc);
    }
}

}  // namespace drover::server
