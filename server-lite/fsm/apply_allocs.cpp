// SPDX-License-Identifier: Apache-2.0
// Applies scheduler plans, and allocation updates from clients.
#include "model/endings.h"
#include "model/gangs.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/key_order.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/serving/serving.h"
#include "server-lite/serving/stop_budget.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

void stop_alloc(StateWriter& w, const cmd::AllocStop& stop) {
    const auto found = w.state().alloc(stop.alloc_id());
    if (!found || w.rules().finished_before_moving(*found)) return;
    const bool evicts = stop.desired_status() == model::kAllocDesiredEvict;
    if (evicts && is_stopping(*found) && has(w.state(), Feature::UrgentStop)) {
        model::DesiredTransition urgent;
        urgent.set_urgent_stop(true);
        return transition(w, stop.alloc_id(), urgent);
    }
    if (evicts && found->brief.terminal() && !held_for_replacement(*found)) return;  // stopping or finished
    change_alloc(w, found, [&](model::Allocation& alloc) {
        alloc.set_desired_status(stop.desired_status());
        alloc.set_desired_description(stop.description());
        if (has(w.state(), Feature::EndReasons)) alloc.set_stop_reason(stop.reason());
        if (!model::client_terminal(alloc)) {
            if (is_gone(w.state(), alloc.node_id()) || w.rules().is_given_up(w.state(), alloc))
                change_client_status(w, alloc, model::kAllocClientLost);
            else if (!stop.client_status().empty())
                change_client_status(w, alloc, stop.client_status());
        }
        if (!stop.followup_eval_id().empty()) alloc.set_followup_eval_id(stop.followup_eval_id());
        if (!stop.preempted_by().empty()) alloc.set_preempted_by_allocation(stop.preempted_by());
        alloc.set_alloc_modify_index(w.index());
    });
}

// Returns true if the placement's index has been completed since the plan was made.
bool repeats_work(StateWriter& w, const RunResults& results, const model::Allocation& alloc,
                  const model::Job& job) {
    // A gang that restarts needs all its members, including those that have finished.
    if (!model::runs_to_completion(job.type()) || model::recovers_together(job, alloc.task_group()))
        return false;
    return w.rules().is_work_done(w.state(), results, alloc, job);
}

void place_alloc(StateWriter& w, model::Allocation& alloc, const JobPtr& job) {
    const auto previous = w.state().alloc(alloc.previous_allocation());
    alloc.set_create_index(w.index());
    alloc.set_modify_index(w.index());
    alloc.set_alloc_modify_index(w.index());
    alloc.set_create_time(w.time());
    alloc.set_modify_time(w.time());
    if (previous) {
        auto changed = previous->alloc.whole();
        changed.set_next_allocation(alloc.id());
        changed.set_modify_index(w.index());
        const bool handed_over = model::server_terminal(changed) && changed.node_id() == alloc.node_id();
        w.put_alloc(changed, previous->job, handed_over);
    }
    claim_volumes(w, alloc);
    w.put_alloc(alloc, job);
}

// Applies an in-place update. Keeps the fields that the client or later plans have set.
void update_alloc(StateWriter& w, const model::Allocation& update, const JobPtr& job) {
    const auto found = w.state().alloc(update.id());
    if (!found || !w.rules().accepts_update(*found)) return;
    const auto old = found->alloc.without(kAllocMetrics | kAllocResources);
    model::Allocation alloc = update;
    alloc.set_end_cause(old.end_cause());
    alloc.set_node_fault(old.node_fault());
    *alloc.mutable_task_states() = old.task_states();
    copy_serving(old, alloc);
    alloc.set_next_allocation(old.next_allocation());
    alloc.set_client_status(old.client_status());
    alloc.set_client_description(old.client_description());
    *alloc.mutable_alloc_states() = old.alloc_states();
    if (old.has_desired_transition()) *alloc.mutable_desired_transition() = old.desired_transition();
    if (old.deployment_id() == update.deployment_id() && old.has_deployment_status())
        *alloc.mutable_deployment_status() = old.deployment_status();
    if (old.has_network_status()) *alloc.mutable_network_status() = old.network_status();
    alloc.set_create_index(old.create_index());
    alloc.set_create_time(old.create_time());
    alloc.set_modify_index(w.index());
    alloc.set_alloc_modify_index(w.index());
    alloc.set_modify_time(w.time());
    w.put_alloc(alloc, job ? job : found->job, found->handed_over);
}

void follow_up(StateWriter& w, const cmd::AllocFollowup& followup) {
    const auto found = w.state().alloc(followup.alloc_id());
    if (!found) return;
    change_alloc(w, found, [&](model::Allocation& alloc) { alloc.set_followup_eval_id(followup.eval_id()); });
}

// Marks the allocation unknown, unless its node has reconnected since the plan was made.
void disconnect_alloc(StateWriter& w, const AllocPtr& found) {
    const auto node = found ? w.state().node(found->alloc->node_id()) : nullptr;
    if (!node || !w.rules().may_have_started(*found)) return;
    if (node->status() != model::kNodeStatusDisconnected && node->status() != model::kNodeStatusDown) return;
    change_alloc(w, found, [&](model::Allocation& alloc) {
        change_client_status(w, alloc, model::kAllocClientUnknown);
        alloc.set_client_description("alloc is unknown since its node is disconnected");
        alloc.set_alloc_modify_index(w.index());  // makes a reconnecting client report the real status
    });
}

// Applies a client's allocation update. This is the most frequent write, so the changed fields are spliced
// into the serialized allocation without parsing it. `patch` is scratch space that the caller reuses, because
// it is expensive to construct.
void apply_client_report(StateWriter& w, const AllocRecord& found, model::Allocation& update,
                         model::Allocation& patch) {
    using model::Allocation;
    AllocFields replaced =
        alloc_fields({Allocation::kClientStatusFieldNumber, Allocation::kClientDescriptionFieldNumber,
                      Allocation::kTaskStatesFieldNumber, Allocation::kModifyIndexFieldNumber,
                      Allocation::kModifyTimeFieldNumber, Allocation::kEndCauseFieldNumber,
                      Allocation::kServingFieldNumber});
    patch.Clear();
    accept_node_fault(w.state(), found, update);
    patch.set_node_fault(update.node_fault());
    if (update.node_fault() != model::NODE_FAULT_NONE)
        replaced |= alloc_fields({Allocation::kNodeFaultFieldNumber});
    if (has(w.state(), Feature::EndReasons))
        patch.set_end_cause(model::reported_end_cause(update, found.brief.stop_reason));
    // A node that returns may see a deadline pass before it learns that the gang has been requeued.
    if (patch.end_cause() == model::END_TIMED_OUT && found.brief.stop_reason == model::STOP_GANG_REQUEUED &&
        has(w.state(), Feature::VoidDeadlines))
        patch.set_end_cause(model::END_STOPPED);
    if (update.has_serving() && has(w.state(), Feature::Serving))
        *patch.mutable_serving() = next_serving(w.state(), found, update.serving(), w.time());
    patch.set_client_status(update.client_status());
    patch.set_client_description(update.client_description());
    patch.mutable_task_states()->swap(*update.mutable_task_states());
    patch.set_modify_index(w.index());
    patch.set_modify_time(w.time());
    if (update.has_network_status()) {
        replaced |= alloc_fields({Allocation::kNetworkStatusFieldNumber});
        *patch.mutable_network_status() = update.network_status();
    }
    // Accept a health result only for the allocation's current deployment. After an in-place update, a report
    // still in flight may refer to the previous one.
    if (update.deployment_id() == found.brief.deployment_id && update.deployment_status().has_healthy()) {
        replaced |= alloc_fields({Allocation::kDeploymentStatusFieldNumber});
        const auto old = found.alloc.deployment_status();
        auto& status = *patch.mutable_deployment_status() = update.deployment_status();
        status.set_canary(old.canary());
        status.set_modify_index(found.brief.healthy == status.healthy() ? old.modify_index() : w.index());
    }
    const bool ends = model::client_terminal(update);
    w.put_alloc(patch, ends ? w.rules().version_to_finish_in(w.state(), found) : found.job, found.handed_over,
                found.alloc.bytes_without(replaced));
    if (ends) release_volumes(w, found);
}

// Returns the versions in the job's history and in its allocations, by JobModifyIndex.
std::map<uint64_t, JobPtr> placeable_versions(const State& state, const cmd::Plan& plan) {
    std::map<uint64_t, JobPtr> versions;
    if (plan.earlier_versions().empty()) return versions;
    for (const auto& job : state.job_versions(plan.namespace_(), plan.job_id()))
        versions.try_emplace(job->job_modify_index(), job);
    for (const auto& record : state.job_allocs(plan.namespace_(), plan.job_id()))
        if (record->job) versions.try_emplace(record->job->job_modify_index(), record->job);
    return versions;
}

}  // namespace

bool CommandRules::finished_before_moving(const AllocRecord& record) const {
    return record.brief.end_cause == model::END_SUCCEEDED && record.alloc->desired_transition().migrate();
}

bool CommandRules::is_given_up(const State& state, const model::Allocation& alloc) const {
    return alloc.desired_transition().force_stop() && is_cut_off(state.node(alloc.node_id()).get());
}

bool CommandRules::is_work_done(const State& /*state*/, const RunResults& results,
                                const model::Allocation& placed, const model::Job& job) const {
    const int64_t index = model::runs_on_every_node(job.type())
                              ? results.index_of_node(placed.task_group(), placed.node_id())
                              : model::alloc_index(placed.name());
    return is_complete(results.at(placed.task_group(), index).outcome());
}

bool CommandRules::accepts_update(const AllocRecord& record) const {
    return !record.brief.server_terminal;
}

bool CommandRules::may_have_started(const AllocRecord& record) const {
    return record.brief.client_status == model::kAllocClientRunning ||
           (record.brief.client_status == model::kAllocClientPending && !record.brief.server_terminal);
}

JobPtr CommandRules::version_to_finish_in(const State& /*state*/, const AllocRecord& record) const {
    return record.job;
}

void change_client_status(StateWriter& w, model::Allocation& alloc, std::string_view status) {
    constexpr int kStatesKept = 10;
    alloc.set_client_status(std::string(status));
    auto& states = *alloc.mutable_alloc_states();
    states.Add()->set_value(std::string(status));
    states.rbegin()->set_time(w.time());
    if (states.size() > kStatesKept) states.erase(states.begin());
}

void mark_stopped(StateWriter& w, model::Allocation& alloc, model::StopReason reason) {
    alloc.set_desired_status(std::string(model::kAllocDesiredStop));
    alloc.set_desired_description(model::stop_description(reason));
    if (has(w.state(), Feature::EndReasons)) alloc.set_stop_reason(reason);
    alloc.set_alloc_modify_index(w.index());
}

Status apply_plan(StateWriter& w, cmd::Plan& plan) {
    const auto current = w.state().job(plan.namespace_(), plan.job_id());
    if (current && plan.job_create_index() != 0 && current->create_index() != plan.job_create_index()) {
        // The job was purged and registered again after the plan was made. Store the plan's
        // evaluation updates and ignore the rest.
        put_evals(w, plan.final_evals());
        return {};
    }
    if (plan.has_deployment()) {
        auto deployment = plan.deployment();
        if (auto existing = w.state().deployment(deployment.id()))
            for (auto& [name, group] : *deployment.mutable_task_groups()) {
                auto old = existing->task_groups().find(name);
                if (old == existing->task_groups().end()) continue;
                group.set_placed_allocs(old->second.placed_allocs());
                group.set_healthy_allocs(old->second.healthy_allocs());
                group.set_unhealthy_allocs(old->second.unhealthy_allocs());
                group.set_require_progress_by(old->second.require_progress_by());
            }
        w.put_deployment(std::move(deployment));
    }
    for (const auto& update : plan.deployment_updates()) deployment_status(w, update);
    plan_prefetches(w, plan);
    for (const auto& stop : plan.stops()) stop_alloc(w, stop);
    for (const auto& id : plan.disconnected()) disconnect_alloc(w, w.state().alloc(id));
    for (const auto& id : plan.reconnected())
        if (const auto found = w.state().alloc(id))
            change_alloc(w, found, [](model::Allocation& alloc) { alloc.clear_next_allocation(); });
    const auto job = w.state().job_version(plan.namespace_(), plan.job_id(), plan.job_version());
    for (const auto& update : plan.updates()) update_alloc(w, update, job);
    const std::set<std::string> as_before(plan.as_before().begin(), plan.as_before().end());
    const auto versions = placeable_versions(w.state(), plan);
    const auto* summary = w.summary({plan.namespace_(), plan.job_id()});
    const RunResults results(summary && !plan.placements().empty() ? summary->progress()
                                                                   : model::RunProgress());
    if (job && current && !current->stop())
        w.state().allocs.each_near(*plan.mutable_placements(), &model::Allocation::id, [&](auto& placed) {
            if (repeats_work(w, results, placed, *job)) return;
            const auto previous =
                as_before.contains(placed.id()) ? w.state().alloc(placed.previous_allocation()) : nullptr;
            const auto earlier = plan.earlier_versions().find(placed.id());
            if (earlier == plan.earlier_versions().end())
                place_alloc(w, placed, previous ? previous->job : job);
            else if (const auto version = versions.find(earlier->second); version != versions.end())
                place_alloc(w, placed, version->second);
        });
    for (const auto& followup : plan.followups()) follow_up(w, followup);
    put_evals(w, plan.evals());
    put_evals(w, plan.final_evals());
    return {};
}

Status alloc_transition(StateWriter& w, const cmd::AllocTransition& command) {
    std::map<JobPtr, bool> outdated;
    const auto is_outdated = [&](const JobPtr& job) {
        if (!job || command.decided_at() == 0) return false;
        if (!outdated.contains(job))
            outdated[job] = !budget_unchanged_since(w.state(), *job, command.decided_at());
        return outdated[job];
    };
    bool applied = command.decided_at() == 0;
    for (const auto& [id, wanted] : in_key_order(command.transitions())) {
        const auto record = w.state().alloc(id);
        if (!record || is_outdated(w.state().job(record->brief.ns, record->brief.job_id))) continue;
        transition(w, id, wanted);
        applied = true;
    }
    if (!applied) return Error(Code::Aborted, "another allocation of the job is being stopped");
    put_evals(w, command.evals());
    return {};
}

Status client_update(StateWriter& w, cmd::AllocClientUpdate& command) {
    model::Allocation patch;
    w.state().allocs.each_near(*command.mutable_allocs(), &model::Allocation::id,
                               [&](model::Allocation& update) {
                                   auto found = w.state().alloc(update.id());
                                   if (!found) return;
                                   if (found->brief.client_status == model::kAllocClientUnknown) {
                                       change_alloc(w, found, [&](model::Allocation& alloc) {
                                           change_client_status(w, alloc, update.client_status());
                                           alloc.clear_followup_eval_id();
                                       });
                                       found = w.state().alloc(update.id());
                                   }
                                   apply_client_report(w, *found, update, patch);
                               });
    put_evals(w, command.evals());
    return {};
}

}  // namespace drover::server
