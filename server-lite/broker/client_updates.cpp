// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/client_updates.h"

#include "model/clock_skew.h"
#include "model/endings.h"
#include "model/gang_lifecycle.h"
#include "model/gangs.h"
#include "model/status.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/replica/replica.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/scheduler/reconcile/gang_incident.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/rollout.h"
#include "server-lite/serving/surge.h"

namespace drover::server {
namespace {

// Returns true if this member's final report may mean that its whole gang is over.
bool may_end_gang(const model::Job& job, const AllocRecord& record, const model::Allocation& update) {
    const auto* group = model::find_group(job, record.alloc.task_group());
    if (!group || group->gang().empty()) return false;
    return model::end_cause(update) == model::END_TIMED_OUT ||
           (update.client_status() == model::kAllocClientComplete &&
            model::alloc_index(record.brief.name) == 0 &&
            model::gang_policy(job, group->gang()).completion() == model::kCompletionLeader);
}

// Returns true if the report shows that an earlier version works, which a failed or paused deployment can
// then use.
bool proves_fallback(const State& state, const AllocRecord& record, const model::Allocation& update) {
    if (!update.deployment_status().healthy() || record.brief.healthy.has_value() ||
        record.brief.deployment_id.empty())
        return false;
    const auto latest = state.latest_deployment(record.brief.ns, record.brief.job_id);
    const auto job = latest && is_held(*latest) ? state.job(record.brief.ns, record.brief.job_id) : nullptr;
    return job && is_of_version(*latest, *job) && !is_of_version(*latest, *record.job);
}

// Returns true if the report lets an allocation stop that a drain has kept for this one.
bool ends_surge(const State& state, const AllocRecord& record, const model::Allocation& update) {
    return update.deployment_status().healthy() && !record.brief.healthy.value_or(false) &&
           surged_predecessor(state, record);
}

// An agent that could not store an allocation's end may report another one after a reboot.
bool retracts_end(const AllocRecord& record, const model::Allocation& update) {
    const auto& known = record.brief;
    if (known.client_status != model::kAllocClientComplete || known.end_cause == model::END_NONE)
        return false;
    return update.client_status() != model::kAllocClientComplete ||
           (update.end_cause() != model::END_NONE && update.end_cause() != known.end_cause);
}

// Why the report calls for an evaluation of the allocation's job; empty: there is nothing to repair.
std::string_view trigger_of(const State& state, const AllocRecord& record, const model::Allocation& update,
                            int64_t now) {
    if (proves_fallback(state, record, update)) return model::kTriggerDeploymentWatcher;
    const auto& known = record.brief;
    if (ends_surge(state, record, update) && state.job(known.ns, known.job_id))
        return model::kTriggerNodeDrain;
    const bool is_back = known.client_status == model::kAllocClientUnknown;
    const bool fails = update.client_status() == model::kAllocClientFailed &&
                       known.client_status != model::kAllocClientFailed;
    const bool was_lost = known.client_status == model::kAllocClientLost;
    const bool ends = (!known.client_terminal || was_lost) && model::client_terminal(update) &&
                      model::runs_to_completion(record.job->type());
    // A restored state can want an allocation that its client has stopped since.
    const bool was_stopped =
        known.create_index < state.restored && !known.client_terminal &&
        update.client_status() == model::kAllocClientComplete &&
        (!model::runs_to_completion(record.job->type()) || update.end_cause() == model::END_STOPPED);
    const auto job =
        is_back || fails || ends || was_stopped || was_lost ? state.job(known.ns, known.job_id) : nullptr;
    if (!job) return {};
    if (is_back) return model::kTriggerReconnect;
    if (ends && !job->stop() && may_end_gang(*job, record, update)) return model::kTriggerGangRecovery;
    if (job->stop()) return {};
    const auto name = record.alloc.task_group();
    const auto* group = model::find_group(*job, name);
    if (ends && group && group->has_max_concurrent()) return model::kTriggerArrayProgress;
    // The interruption may be why its gang failed. The evaluation keeps the run from ending until that is
    // known.
    if (ends && known.stop_reason == model::STOP_GANG_FAILED && reports_interruption(update))
        return model::kTriggerGangRecovery;
    // Its replacement may have waited for this report, or may not be needed any more.
    if (known.server_terminal)
        return (ends || was_lost) && model::lacks_successor(*record.alloc) ? model::kTriggerAllocStop : "";
    if (was_stopped) return model::kTriggerAllocStop;
    if (model::runs_on_every_node(job->type()))
        return fails && job->type() == model::kJobTypeSystem ? model::kTriggerRetryFailedAlloc : "";
    // Even without reschedule attempts, the scheduler must release what the gang holds.
    if (fails && (model::recovers_together(*record.job, name) || model::recovers_together(*job, name)))
        return model::kTriggerRetryFailedAlloc;
    if (!fails || !record.alloc->followup_eval_id().empty()) return {};
    auto failed = *record.alloc;
    failed.set_client_status(update.client_status());
    failed.set_modify_time(now);
    failed.set_end_cause(update.end_cause());
    failed.set_node_fault(update.node_fault());
    accept_node_fault(state, record, failed);
    *failed.mutable_task_states() = update.task_states();
    return group && reschedule_time(failed, *group, now) ? model::kTriggerRetryFailedAlloc : "";
}

}  // namespace

void ClientUpdates::add(Request request, Done done) {
    {
        std::lock_guard lock(mutex_);
        waiting_.push_back({std::move(request), std::move(done)});
        if (in_flight_) return;
        in_flight_ = true;
    }
    write();
}

// One entry with what has gathered, as far as it takes it; in_flight_ is ours.
void ClientUpdates::write() {
    const auto reports = std::make_shared<std::vector<Report>>();
    {
        constexpr int kAllocsMax = 5000;
        const std::lock_guard lock(mutex_);
        for (int allocs = 0; !waiting_.empty() && allocs < kAllocsMax; waiting_.pop_front())
            allocs += reports->emplace_back(std::move(waiting_.front())).request->allocs_size();
        in_flight_ = !reports->empty();
    }
    if (reports->empty()) return;
    const auto state = replica_.store.snapshot();
    const int64_t now = replica_.runtime.unix_now();
    cmd::Command command;
    auto& entry = *command.mutable_alloc_client_update();
    std::set<JobId> evaluated;
    std::vector<std::pair<const model::Allocation*, std::string_view>> updates;  // each with who tells it
    for (const auto& report : *reports)
        for (const auto& update : report.request->allocs())
            updates.emplace_back(&update, report.request->node_id());
    const auto id_of = [](const auto& one) -> std::string_view { return one.first->id(); };
    state->allocs.each_near(updates, id_of, [&](const auto& one) {
        const auto& [update, node_id] = one;
        const auto record = state->alloc(update->id());
        if (!record || record->brief.node_id != node_id || retracts_end(*record, *update)) return;
        auto& stored = *entry.add_allocs() = *update;
        const auto& known = record->brief;
        // The deployment's next deadline counts from this time, so it must not depend on the node's clock.
        const auto& health = update->deployment_status();
        if (health.healthy() && !known.healthy.value_or(false) && health.timestamp() > 0 &&
            model::is_skewed(health.timestamp() - now))
            stored.mutable_deployment_status()->set_timestamp(now);
        const auto trigger = trigger_of(*state, *record, *update, now);
        if (!trigger.empty() && evaluated.emplace(known.ns, known.job_id).second)
            *entry.add_evals() = new_eval(replica_.runtime, *state->job(known.ns, known.job_id), trigger);
    });
    if (entry.allocs().empty()) return answer(reports, state->index);
    replica_.propose(std::move(command),
                     [this, reports](const Result<uint64_t>& index) { answer(reports, index); });
}

// Thousands of answers would hold up the thread of the log.
void ClientUpdates::answer(const Reports& reports, const Result<uint64_t>& index) {
    const auto tell = [reports, index] {
        for (const auto& report : std::exchange(*reports, {})) report.done(index);
    };
    if (!replica_.pool.post(tell)) tell();
    if (replica_.pool.post([this] { write(); })) return;
    const std::lock_guard lock(mutex_);
    in_flight_ = false;
}

}  // namespace drover::server
