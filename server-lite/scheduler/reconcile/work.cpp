// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/work.h"

#include "base/clock.h"
#include "model/isolation.h"
#include "model/status.h"
#include "server-lite/scheduler/place/shortage.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/job_kind.h"

namespace drover::server::detail {

model::Allocation new_alloc(Work& work, const model::TaskGroup& group, std::string name, PlaceOption option,
                            model::AllocationMetric metric) {
    model::Allocation alloc;
    alloc.set_id(work.seeded.uuid());
    alloc.set_namespace_(work.job->namespace_());
    alloc.set_eval_id(work.eval.id());
    alloc.set_name(std::move(name));
    alloc.set_node_id(option.node->id());
    alloc.set_node_name(option.node->name());
    alloc.set_job_id(work.job->id());
    alloc.set_task_group(group.name());
    if (const auto level = isolation_of(work.state, alloc.namespace_()); level != Isolation::Privileged)
        alloc.set_isolation(std::string(isolation_name(level)));
    if (const auto* ns = work.state.namespaces.find(alloc.namespace_());
        ns && (*ns)->has_runs() && has(work.state, Feature::MappedUsers))
        for (auto& user : model::mapped_users(**ns, group)) alloc.add_mapped_users(std::move(user));
    if (const auto* ns = work.state.namespaces.find(alloc.namespace_()); ns && is_run(*work.job))
        alloc.set_user_namespaces((*ns)->runs().user_namespaces());
    *alloc.mutable_allocated_resources() = std::move(option.resources);
    *alloc.mutable_metrics() = std::move(metric);
    alloc.set_desired_status(std::string(model::kAllocDesiredRun));
    alloc.set_client_status(std::string(model::kAllocClientPending));
    alloc.mutable_volumes()->insert(option.volumes.begin(), option.volumes.end());
    for (const auto& victim : option.victims) {
        alloc.add_preempted_allocations(victim->alloc->id());
        add_stop(work, *victim, option.reclaims ? model::STOP_QUOTA_RECLAIMED : model::STOP_PREEMPTED);
        auto& stop = *work.out.plan.mutable_stops()->rbegin();
        stop.set_desired_status(std::string(model::kAllocDesiredEvict));
        stop.set_preempted_by(alloc.id());
        stop.set_description(model::stop_description(stop.reason(), alloc.id()));
    }
    return alloc;
}

void add_stop(Work& work, const AllocRecord& record, model::StopReason reason,
              std::string_view client_status) {
    plan_stop(work, record, reason, client_status);
    if (work.placer) work.placer->stopped(record);
}

void plan_stop(Work& work, const AllocRecord& record, model::StopReason reason,
               std::string_view client_status) {
    auto& stop = *work.out.plan.add_stops();
    stop.set_alloc_id(record.alloc->id());
    stop.set_desired_status(std::string(model::kAllocDesiredStop));
    stop.set_reason(reason);
    stop.set_description(model::stop_description(reason));
    stop.set_client_status(std::string(client_status));
}

void add_deployment(Work& work, DeploymentPlan deployment) {
    work.deployment_id = std::move(deployment.id);
    for (auto& update : deployment.updates) *work.out.plan.add_deployment_updates() = std::move(update);
    if (deployment.begun) *work.out.plan.mutable_deployment() = std::move(*deployment.begun);
}

void add_follow_ups(Work& work, std::vector<LaterWish> later) {
    constexpr int64_t kFollowUpWindow = 5 * kSecond;  // what is due this close together shares an evaluation
    std::sort(later.begin(), later.end(), [](const auto& a, const auto& b) { return a.at < b.at; });
    model::Evaluation* current = nullptr;
    for (const auto& wish : later) {
        if (!current || wish.at - current->wait_until() > kFollowUpWindow) {
            current = work.out.plan.add_evals();
            current->set_id(work.seeded.uuid());
            current->set_namespace_(work.eval.namespace_());
            current->set_priority(work.eval.priority());
            current->set_type(work.job->type());
            current->set_triggered_by(std::string(wish.trigger));
            current->set_job_id(work.job->id());
            current->set_job_modify_index(work.job->job_modify_index());
            current->set_status(std::string(model::kEvalStatusPending));
            const bool waits_for_node = wish.trigger == model::kTriggerMaxDisconnectTimeout;
            current->set_status_description(waits_for_node ? "created for delayed disconnect timeout"
                                                           : "created for delayed rescheduling");
            current->set_previous_eval(work.eval.id());
            current->set_create_time(work.now);
            current->set_wait_until(wish.at);
        }
        if (!wish.alloc) continue;
        auto& followup = *work.out.plan.add_followups();
        followup.set_alloc_id(wish.alloc->alloc->id());
        followup.set_eval_id(current->id());
    }
}

void evaluate_at(Work& work, int64_t at, std::string_view trigger) {
    for (const auto& eval : work.state.job_evals(work.job->namespace_(), work.job->id()))
        // An evaluation that is already due may be dropped in favour of the present one.
        if (eval->status() == model::kEvalStatusPending && eval->id() != work.eval.id() &&
            eval->wait_until() > work.now + kRescheduleWindow &&
            std::abs(eval->wait_until() - at) <= kRescheduleWindow) {
            work.awaited_evals.insert(eval->id());
            return;
        }
    add_follow_ups(work, {LaterWish{nullptr, at, trigger}});
}

void add_in_place(Work& work, const AllocRecord& record) {
    auto& update = *work.out.plan.add_updates();
    update = record.alloc.whole();
    update.set_eval_id(work.eval.id());
    if (!work.deployment_id.empty() && update.deployment_id() != work.deployment_id) {
        update.set_deployment_id(work.deployment_id);
        update.clear_deployment_status();  // its health is watched anew
    }
}

void add_failure(Work& work, const std::string& group, model::AllocationMetric metric) {
    ++work.queued[group];
    const auto found = work.failed.find(group);
    if (found == work.failed.end()) {
        work.failed.emplace(group, std::move(metric));
        return;
    }
    found->second.set_coalesced_failures(found->second.coalesced_failures() + 1);
    add_shortages(found->second, metric);
}

}  // namespace drover::server::detail
