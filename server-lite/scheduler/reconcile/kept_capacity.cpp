// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/kept_capacity.h"

#include "base/clock.h"
#include "model/status.h"
#include "server-lite/scheduler/quota/preempt.h"
#include "server-lite/scheduler/quota/quota_headroom.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/serving/stop_budget.h"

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

// Returns `before` with only the resources that exceed those of `after`, or nothing if none do.
std::optional<model::Allocation> surplus_of(model::Allocation before, const model::Allocation& after) {
    const auto had = model::comparable(before), has = model::comparable(after);
    const auto devices = [](const model::Allocation& alloc) {
        int count = 0;
        for (const auto& [name, task] : alloc.allocated_resources().tasks())
            for (const auto& device : task.devices()) count += device.device_ids_size();
        return count;
    };
    const bool fewer_devices = devices(after) < devices(before);
    if (!fewer_devices && has.exhausted_by(had).empty()) return {};
    model::AllocatedResources surplus;
    auto& sum = (*surplus.mutable_tasks())[""];
    sum.mutable_cpu()->set_cpu_shares(std::max<int64_t>(0, had.cpu - has.cpu));
    sum.mutable_memory()->set_memory_mb(std::max<int64_t>(0, had.memory_mb - has.memory_mb));
    surplus.mutable_shared()->set_disk_mb(std::max<int64_t>(0, had.disk_mb - has.disk_mb));
    if (fewer_devices)
        for (const auto& [name, task] : before.allocated_resources().tasks())
            sum.mutable_devices()->MergeFrom(task.devices());
    *before.mutable_allocated_resources() = std::move(surplus);
    return before;
}

}  // namespace

std::vector<KeptCapacity> kept_capacity(const State& state, const model::Job& job) {
    if (!model::runs_to_completion(job.type())) return {};
    const bool preempts = may_preempt(state.config(), job.type());
    std::vector<KeptCapacity> all;
    std::map<std::string, QuotaHeadroom> quotas;
    for (const auto& replica : replicas_at_risk(state)) {
        const auto owner = state.job(replica->brief.ns, replica->brief.job_id);
        if (!owner || owner->stop() || (preempts && job.priority() - owner->priority() >= kPreemptionDelta) ||
            !replacement_is_near(state, owner, *replica))
            continue;
        const auto keep = [&](KeptCapacity kept) {
            // Failing must not let a team hold more than its quota.
            auto& quota =
                quotas.try_emplace(std::string(quota_name_of(state, owner->namespace_())), state, *owner)
                    .first->second;
            if (kept.in_quota) quota.add(*kept.in_quota);
            if (quota.lacks({state, *owner}).empty()) all.push_back(std::move(kept));
        };
        if (!holds_resources(*replica)) keep({*replica->alloc, *replica->alloc});
        const auto previous = updated_predecessor(state, *replica);
        if (!previous || holds_resources(*previous)) continue;
        const auto former = previous->alloc.without(kAllocMetrics);
        const auto surplus = surplus_of(former, *replica->alloc);
        if (previous->brief.node_id != replica->brief.node_id)
            keep({former, surplus});
        else if (surplus)
            keep({*surplus, surplus});
    }
    return all;
}

}  // namespace drover::server
