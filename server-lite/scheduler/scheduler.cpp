// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/scheduler.h"

#include <google/protobuf/util/message_differencer.h>

#include "base/clock.h"
#include "model/dependencies.h"
#include "model/endings.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/forecast.h"
#include "server-lite/scheduler/quota/quota_headroom.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/gang_end.h"
#include "server-lite/scheduler/reconcile/handover.h"
#include "server-lite/scheduler/reconcile/kept_capacity.h"
#include "server-lite/scheduler/reconcile/prefetch.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/restore.h"

namespace drover::server {

bool handles_trigger(std::string_view type, std::string_view trigger) {
    if (trigger == model::kTriggerScheduled) return false;
    if (type == model::kJobTypeService || type == model::kJobTypeBatch) return true;
    for (auto known : {model::kTriggerJobRegister, model::kTriggerJobDeregister, model::kTriggerNodeUpdate,
                       model::kTriggerNodeDrain, model::kTriggerAllocStop, model::kTriggerQueuedAllocs,
                       model::kTriggerPreemption, model::kTriggerFailedFollowUp, model::kTriggerRollingUpdate,
                       model::kTriggerDeploymentWatcher, model::kTriggerScaling, model::kTriggerReconnect,
                       model::kTriggerMaxDisconnectTimeout, model::kTriggerMaxPlans, kTriggerRestore})
        if (trigger == known) return true;
    if (type == model::kJobTypeSysBatch) return trigger == model::kTriggerPeriodicJob;
    return trigger == model::kTriggerRetryFailedAlloc || trigger == kTriggerRescheduleDelay;
}

model::Evaluation blocked_eval(const model::Evaluation& of, const Placer* placer, uint64_t snapshot_index,
                               std::string id) {
    model::Evaluation blocked;
    blocked.set_id(std::move(id));
    blocked.set_namespace_(of.namespace_());
    blocked.set_priority(of.priority());
    blocked.set_type(of.type());
    blocked.set_triggered_by(std::string(model::kTriggerQueuedAllocs));
    blocked.set_job_id(of.job_id());
    blocked.set_job_modify_index(of.job_modify_index());
    blocked.set_status(std::string(model::kEvalStatusBlocked));
    blocked.set_status_description("created to place remaining allocations");
    blocked.set_previous_eval(of.id());
    blocked.set_snapshot_index(snapshot_index);
    blocked.set_quota_limit_reached(of.quota_limit_reached());
    if (placer) {
        for (const auto& [computed_class, eligible] : placer->class_eligibility())
            (*blocked.mutable_class_eligibility())[computed_class] = eligible;
        // An allocation that ends on any node can bring the job within its quota's guarantee.
        blocked.set_escaped_computed_class(placer->escaped() || placer->has_guarantee());
    }
    return blocked;
}

namespace detail {

namespace {

// That an evaluation which changes nothing, or stops the job, belongs to.
DeploymentPtr last_deployment(const Work& work) {
    auto latest = work.state.latest_deployment(work.eval.namespace_(), work.eval.job_id());
    // Scaling succeeds even if its version inherits a failed deployment.
    if (latest && is_held(*latest) && work.eval.triggered_by() == model::kTriggerScaling) return nullptr;
    const bool stopped = !work.job || work.job->stop();
    return latest && (stopped || is_of_version(*latest, *work.job)) ? latest : nullptr;
}

// A job that runs once on each node is not for nodes that are to come: where none suits, it is over.
bool worth_waiting(const Work& work) {
    if (work.eval.type() != model::kJobTypeSysBatch) return !work.failed.empty();
    return std::any_of(work.failed.begin(), work.failed.end(), [&](const auto& group) {
        // Placements are desired only on nodes that suit, including those whose volume is in use.
        return group.second.nodes_exhausted() > 0 || !group.second.quota_exhausted().empty() ||
               work.desired.at(group.first).place() > 0;
    });
}

// Each job that loses allocations gets an evaluation, in the same entry of the log.
void note_preemptions(Work& work, model::Evaluation& eval) {
    std::set<JobId> told;
    for (const auto& placed : work.out.plan.placements())
        for (const auto& id : placed.preempted_allocations()) {
            const auto victim = work.state.alloc(id);
            auto& desired = work.desired[placed.task_group()];
            desired.set_preemptions(desired.preemptions() + 1);
            if (eval.annotate_plan())
                *eval.mutable_plan_annotations()->add_preempted_allocs() = alloc_stub(*victim);
            const auto job = work.state.job(victim->alloc->namespace_(), victim->alloc->job_id());
            if (!job || !told.insert({job->namespace_(), job->id()}).second) continue;
            auto& theirs = *work.out.plan.add_evals();
            theirs.set_id(work.seeded.uuid());
            theirs.set_namespace_(job->namespace_());
            theirs.set_priority(job->priority());
            theirs.set_type(job->type());
            theirs.set_triggered_by(std::string(model::kTriggerPreemption));
            theirs.set_job_id(job->id());
            theirs.set_job_modify_index(job->job_modify_index());
            theirs.set_status(std::string(model::kEvalStatusPending));
        }
}

// A victim can free capacity for later placements too, on any node. Listing it in them makes their client
// wait until it has stopped.
void link_shared_victims(Work& work) {
    auto& plan = work.out.plan;
    std::map<std::string_view, std::vector<std::string>> stopping;  // by node
    for (auto& placed : *plan.mutable_placements()) {
        const int own = placed.preempted_allocations_size();
        if (const auto earlier = stopping.find(placed.node_id()); earlier != stopping.end())
            for (const auto& id : earlier->second) placed.add_preempted_allocations(id);
        for (int i = 0; i < own; ++i) {
            const auto node_id = work.state.alloc(placed.preempted_allocations(i))->brief.node_id;
            stopping[node_id].push_back(placed.preempted_allocations(i));
        }
    }
    // The leader accepts plans node by node, which could stop part of a gang or exceed a quota.
    for (const auto& placed : plan.placements())
        for (const auto& id : placed.preempted_allocations())
            if (work.state.alloc(id)->brief.node_id != placed.node_id()) plan.set_all_at_once(true);
    if (!stopping.empty() && !work.placer->quota().empty()) plan.set_all_at_once(true);
}

// A deployment in several regions begins by waiting for its turn, and is evaluated again when it has that.
void keep_only_deployment(Work& work) {
    auto& plan = work.out.plan;
    plan.clear_placements();
    plan.clear_as_before();
    plan.clear_earlier_versions();
    plan.clear_updates();
    plan.clear_stops();
    plan.clear_reconnected();
    work.failed.clear();
    work.queued.clear();
    work.out.more = false;
}

// Cancels the follow-up evaluations that no allocation waits for any more. They would keep a finished job
// pending.
void cancel_obsolete_follow_ups(Work& work) {
    auto& plan = work.out.plan;
    std::map<std::string, EvalPtr> obsolete;
    for (const auto& eval : work.state.job_evals(plan.namespace_(), plan.job_id()))
        if (eval->status() == model::kEvalStatusPending && eval->wait_until() > work.now &&
            eval->id() != work.eval.id() && eval->triggered_by() != model::kTriggerFailedFollowUp)
            obsolete.emplace(eval->id(), eval);
    for (const auto& id : work.awaited_evals) obsolete.erase(id);
    if (obsolete.empty()) return;
    std::set<std::string_view> stopping;
    for (const auto& stop : plan.stops()) stopping.insert(stop.alloc_id());
    if (work.job && !work.job->stop())
        for (const auto& record : work.state.job_allocs(plan.namespace_(), plan.job_id())) {
            const bool stopped = record->brief.server_terminal || stopping.contains(record->brief.id);
            if (!stopped || stopped_by_client_at(*record, work.now) > work.now ||
                is_former_gang_member(*work.job, *record))
                obsolete.erase(record->alloc->followup_eval_id());
        }
    for (const auto& [id, eval] : obsolete) {
        auto& cancelled = *plan.add_final_evals() = *eval;
        cancelled.set_status(std::string(model::kEvalStatusCancelled));
        cancelled.set_status_description("canceled because no allocation is waiting for it");
    }
}

void finish(Work& work) {
    auto& plan = work.out.plan;
    model::Evaluation eval = work.eval;
    const bool was_blocked = eval.status() == model::kEvalStatusBlocked;
    if (plan.deployment().status() == model::kDeploymentPending && !eval.annotate_plan())
        keep_only_deployment(work);
    note_preemptions(work, eval);
    link_shared_victims(work);
    link_stopping_copies(work.state, work.now, plan);
    eval.set_snapshot_index(work.state.index);
    if (!work.deployment_id.empty())
        eval.set_deployment_id(work.deployment_id);
    else if (auto latest = last_deployment(work))
        eval.set_deployment_id(latest->id());
    eval.clear_failed_tg_allocs();
    eval.clear_queued_allocations();
    for (auto& [group, metric] : work.failed) (*eval.mutable_failed_tg_allocs())[group] = metric;
    const bool over_quota = std::any_of(work.failed.begin(), work.failed.end(), [](const auto& group) {
        return !group.second.quota_exhausted().empty();
    });
    eval.set_quota_limit_reached(over_quota ? work.placer->quota() : "");
    if (work.job)  // of a stopped one nothing is queued any more
        for (const auto& group : work.job->task_groups())
            (*eval.mutable_queued_allocations())[group.name()] = work.queued[group.name()];
    for (const auto& [group, updates] : work.desired)
        (*eval.mutable_plan_annotations()->mutable_desired_tg_updates())[group] = updates;
    if (eval.has_plan_annotations())
        eval.mutable_plan_annotations()->mutable_notes()->Assign(work.notes.begin(), work.notes.end());
    *plan.mutable_annotations() = eval.plan_annotations();
    const bool waits = worth_waiting(work);
    if (was_blocked && waits) {
        // Still no room: it goes on waiting, knowing what it knows now.
        auto again = blocked_eval(eval, work.placer.get(), work.state.index, eval.id());
        *eval.mutable_class_eligibility() = again.class_eligibility();
        eval.set_escaped_computed_class(again.escaped_computed_class() || work.earlier_version_blocked);
    } else {
        eval.set_status(std::string(model::kEvalStatusComplete));
        const auto submitted = work.state.job(eval.namespace_(), eval.job_id());
        eval.set_status_description(submitted ? deferred_update(work.state, *submitted) : "");
        if (const size_t held = work.prefetch->held(); held > 0)
            eval.set_status_description(
                fmt::format("{} running until the new images are pulled",
                            held == 1 ? "1 allocation keeps" : fmt::format("{} allocations keep", held)));
        if (waits) {
            work.out.blocked = blocked_eval(eval, work.placer.get(), work.state.index, work.seeded.uuid());
            if (work.earlier_version_blocked) work.out.blocked->set_escaped_computed_class(true);
            *work.out.blocked->mutable_failed_tg_allocs() = eval.failed_tg_allocs();
            *work.out.blocked->mutable_queued_allocations() = eval.queued_allocations();
            eval.set_blocked_eval(work.out.blocked->id());
        }
    }
    if (!work.out.more) {
        *plan.add_final_evals() = eval;
        if (work.out.blocked) *plan.add_final_evals() = *work.out.blocked;
        cancel_obsolete_follow_ups(work);
    }
    work.out.eval = std::move(eval);
}

}  // namespace
}  // namespace detail

namespace {

Decision failure(const model::Evaluation& eval, std::string why) {
    Decision out;
    out.eval = eval;
    out.eval.set_status(std::string(model::kEvalStatusFailed));
    out.eval.set_status_description(std::move(why));
    out.plan.set_eval_id(eval.id());
    out.plan.set_priority(eval.priority());
    *out.plan.add_final_evals() = out.eval;
    return out;
}

// Completes the evaluation of a job with unmet dependencies. The FSM creates another once they are met.
Decision hold_for_dependencies(detail::Work& work, std::string reason) {
    auto& eval = work.out.eval = work.eval;
    eval.set_status(std::string(model::kEvalStatusComplete));
    eval.set_status_description(std::move(reason));
    eval.clear_failed_tg_allocs();
    for (const auto& group : work.job->task_groups()) (*eval.mutable_queued_allocations())[group.name()] = 0;
    // This evaluation may have superseded that of a stop.
    if (work.job->type() == model::kJobTypeService)
        for (const auto& record : outdated_allocs(work.state, *work.job))
            detail::plan_stop(work, *record, model::STOP_NOT_NEEDED);
    *work.out.plan.add_final_evals() = eval;
    return std::move(work.out);
}

// Nothing is freed when a minimum run time ends, so a job that waits for it needs a timer. The queue has its
// own.
void review_after_min_run_time(detail::Work& work) {
    const int64_t at = work.placer->next_reclaim_time();
    if (at == 0 || work.failed.empty()) return;
    const auto& job = *work.job;
    const auto needs_gpus = [&](const auto& group) {
        return accelerators_needed(work.state, job, group) > 0;
    };
    const bool is_queued =
        job.type() == model::kJobTypeBatch ||
        (job.type() == model::kJobTypeService && std::ranges::any_of(job.task_groups(), needs_gpus));
    if (!is_queued) detail::evaluate_at(work, at, model::kTriggerQueuedAllocs);
}

// Returns nothing if `prefetch` needs another pass.
std::optional<Decision> schedule_pass(const ScheduleInput& input, PrefetchGate& prefetch) {
    const auto& eval = *input.eval;
    Seeded seeded(input.seed);
    detail::Work work{*input.state, eval,   input.state->job(eval.namespace_(), eval.job_id()),
                      input.now,    input.placements_max, seeded, nullptr, {}, {}, {}, {}, {}};
    work.prefetch = &prefetch;
    work.silent_nodes = input.silent_nodes;
    if (input.queue) work.queue = input.queue;
    const auto submitted = work.job;
    if (work.job && !eval.annotate_plan()) work.job = version_to_run(work.state, work.job);
    // Not run by itself, whatever an evaluation of an earlier version was for. `job plan` asks as if one were launched.
    if (work.job && !eval.annotate_plan() && (model::is_periodic(*work.job) || model::is_parameterized(*work.job)))
        work.job = nullptr;
    auto& plan = work.out.plan;
    plan.set_eval_id(eval.id());
    plan.set_priority(eval.priority());
    plan.set_namespace_(eval.namespace_());
    plan.set_job_id(eval.job_id());
    plan.set_snapshot_index(input.state->index);
    if (!handles_trigger(eval.type(), eval.triggered_by()))
        return failure(eval,
                       fmt::format("scheduler cannot handle '{}' evaluation reason", eval.triggered_by()));
    if (work.job && !eval.annotate_plan())
        if (auto reason = dependency_hold(work.state, *submitted); !reason.empty())
            return hold_for_dependencies(work, std::move(reason));
    if (work.job && !eval.annotate_plan() && awaits_start_time(work.state, *work.job, work.now)) {
        detail::evaluate_at(work, model::earliest_start(*work.job), model::kTriggerQueuedAllocs);
        return hold_for_dependencies(work, "waiting until " + work.job->start_after());
    }
    const auto reservations = input.queue ? reservations_at(*input.queue, 0) : Reservations();
    const bool forecasts = input.prepare || (input.queue && input.queue->wants_forecast());
    if (work.job && !forecasts && still_lacks_quota(*input.state, eval, *work.job, reservations, input.now) &&
        !Fallback(work.state, work.job).withholds(*work.job)) {
        work.out.eval = eval;
        work.out.eval.set_snapshot_index(input.state->index);
        *plan.add_final_evals() = work.out.eval;
        return std::move(work.out);
    }
    if (work.job) {
        plan.set_all_at_once(work.job->all_at_once());
        plan.set_job_version(work.job->version());
        plan.set_job_create_index(work.job->create_index());
        if (!work.job->stop())
            work.placer = std::make_unique<Placer>(*input.state, *work.job, seeded, input.contended,
                                                   input.now, input.future);
    }
    if (work.placer) {
        const auto scheduler = scheduler_of(*work.job, input.schedulers);
        if (!scheduler) return failure(eval, scheduler.error().message());
        work.placer->set_covered_since(work.queue->covered_since());
        if (input.prepare)
            input.prepare(*work.placer);
        else
            for (const auto& kept : kept_capacity(work.state, *work.job))
                work.placer->keep_capacity(kept.on_node, kept.in_quota);
        work.placer->respect(reservations, input.now);
        try {
            (*scheduler)->run(work);
        } catch (const std::exception& error) {
            return failure(eval, fmt::format("scheduler {:?} failed on job {:?}: {}", (*scheduler)->name,
                                             eval.job_id(), error.what()));
        }
        if (!input.prepare) review_after_min_run_time(work);
    } else if (model::runs_on_every_node(work.job ? work.job->type() : eval.type())) {
        detail::schedule_system(work);  // a job can be stopped whatever its own scheduler does
    } else {
        detail::schedule_generic(work);
    }
    if (!prefetch.admit(plan)) return std::nullopt;
    detail::finish(work);
    if (input.queue && input.queue->wants_forecast() && work.placer && plan.placements().empty() &&
        prefetch.held() == 0)
        work.out.forecast = make_forecast(input, *work.job, work.out.eval);
    return std::move(work.out);
}

}  // namespace

Decision schedule(const ScheduleInput& input) {
    PrefetchGate prefetch(*input.state, *input.eval, input.now);
    for (;;)
        if (auto decision = schedule_pass(input, prefetch)) return std::move(*decision);
}

bool finds_further_nodes(StatePtr state, const model::Evaluation& eval, int64_t now) {
    const auto decision = schedule(
        {.state = std::move(state), .eval = std::make_shared<const model::Evaluation>(eval), .now = now});
    return !decision.plan.placements().empty() || decision.blocked.has_value();
}

bool still_waits(const model::Evaluation& eval, const Decision& decision) {
    const auto& plan = decision.plan;
    if (eval.status() != model::kEvalStatusBlocked || decision.eval.status() != model::kEvalStatusBlocked ||
        plan.placements_size() + plan.updates_size() + plan.stops_size() + plan.deployment_updates_size() +
                plan.evals_size() + plan.followups_size() + plan.disconnected_size() +
                plan.reconnected_size() + plan.prefetches_size() + plan.prefetches_removed_size() >
            0 ||
        plan.has_deployment())
        return false;
    // Which nodes lack what changes with all that ends elsewhere; that nodes lack it, how many cannot take
    // the job at all, and everything else counts. Of a quota, how much of it is used.
    const auto essence = [](model::Evaluation of) {
        of.clear_snapshot_index();
        for (auto& [group, metric] : *of.mutable_failed_tg_allocs()) {
            for (auto& [dimension, nodes] : *metric.mutable_dimension_exhausted()) nodes = 0;
            metric.clear_score_meta_data();
            metric.clear_shortages();
            for (auto& text : *metric.mutable_quota_exhausted()) text = model::without_quota_usage(text);
        }
        return of;
    };
    return google::protobuf::util::MessageDifferencer::Equals(essence(eval), essence(decision.eval));
}

}  // namespace drover::server
