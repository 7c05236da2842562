// SPDX-License-Identifier: Apache-2.0
#include "server-lite/diagnosis/stop_waits.h"

#include "model/endings.h"
#include "model/status.h"
#include "model/template_restart.h"
#include "server-lite/diagnosis/job_waits.h"
#include "server-lite/serving/canaries.h"
#include "server-lite/serving/drains.h"
#include "server-lite/serving/serving.h"
#include "server-lite/serving/surge.h"
#include "server-lite/state/packed_tasks.h"

namespace drover::server {
namespace {

std::string deadline_text(int64_t since, int64_t length) {
    return format_rfc3339((since + std::min(length, INT64_MAX - since)) / kSecond * kSecond);
}

// A replica that is merely starting is not worth a report at first.
bool is_worth_reporting(const StopRefusal& refusal, int64_t since, int64_t now) {
    const auto& awaited = *refusal.awaited.record;
    return now - since >= kWaitReportedAfterNs || awaited.brief.client_terminal ||
           started_after_failure(*awaited.alloc);
}

std::optional<JobBlocker> held_deployment(const State& state, const model::Job& job,
                                          const model::TaskGroup& group, TrackedTime& time) {
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    if (!deployment || deployment->status() != model::kDeploymentRunning) return {};
    const auto version = state.job_version(job.namespace_(), job.id(), deployment->job_version());
    if (!version || outdated_allocs(state, *version).empty()) return {};
    const int64_t now = time.now();
    const auto refusal = update_outlook(state, *deployment, group.name(), now).refusal;
    if (!refusal || !is_worth_reporting(*refusal, deployment->modify_time(), now)) return {};
    const auto& part = deployment->task_groups().at(group.name());
    const int64_t length = part.progress_deadline();
    const int64_t since =
        part.require_progress_by() > 0 ? part.require_progress_by() - length : deployment->modify_time();
    return make_wait("update-waiting",
                     fmt::format("The update of group {:?} waits because {}. It {}. To end it now, run: "
                                 "drover deployment fail {:.8}. "
                                 "To replace all allocations at once, submit the job with max_parallel = 0",
                                 group.name(), describe(*refusal),
                                 length > 0 ? "fails at " + deadline_text(since, length) : "has no deadline",
                                 deployment->id()),
                     deployment->modify_time(), refusal->awaited.record->alloc->id());
}

// Returns when a running task reported that its restart is held back, or 0.
int64_t restart_held_since(const AllocRecord& record) {
    const auto is_report = [](const auto& event) {
        return model::reports_held_restart(event.display_message());
    };
    if (record.brief.terminal() || !has_task_event(record, is_report)) return 0;
    for (const auto& [name, task] : record.alloc->task_states())
        for (int i = task.events_size() - 1;
             i >= 0 && task.state() == model::kTaskStateRunning && task.events(i).type() != "Started"; --i)
            if (is_report(task.events(i))) return std::min(task.events(i).time(), record.brief.modify_time);
    return 0;
}

// A task keeps only its latest events, so such a report may have been dropped.
bool has_dropped_events(const AllocRecord& record) {
    return std::ranges::any_of(record.alloc->task_states(), [](const auto& task) {
        return task.second.state() == model::kTaskStateRunning &&
               std::ranges::count(task.second.events(), "Started", &model::TaskEvent::type) == 0;
    });
}

std::optional<JobBlocker> held_template_change(const State& state, const model::Job& job,
                                               const model::TaskGroup& group, TrackedTime& time) {
    if (!has_templates(group)) return {};
    auto allocs = state.job_allocs(job.namespace_(), job.id());
    std::erase_if(allocs, [&](const AllocPtr& one) { return one->alloc.task_group() != group.name(); });
    const bool restarting =
        std::erase_if(allocs, [](const AllocPtr& one) { return restart_time(*one) != 0; }) > 0;
    const auto held = std::ranges::find_if(allocs, [&](const AllocPtr& one) {
        return restart_held_since(*one) != 0 ||
               (restarting && !one->brief.terminal() && has_dropped_events(*one));
    });
    if (held == allocs.end()) return {};
    const int64_t now = time.now();
    const int64_t reported = restart_held_since(**held), began = reported != 0 ? reported : now;
    const int64_t length = model::template_deadline(group);
    const auto refusal =
        StopBudget(state, job, group, {StopOperation::Restart, now, began, now - began >= length})
            .check(**held);
    if (!refusal) return {};
    const int64_t since = refusal->awaited.restarted_at != 0 ? refusal->awaited.restarted_at : began;
    if (!is_worth_reporting(*refusal, since, now)) return {};
    return make_wait(
        "template-held",
        fmt::format("Allocations of group {:?} keep the old data of a template because {}. They restart at "
                    "{} (template_deadline). "
                    "If the new data is wrong, correct it. Otherwise, to restart one now, run: drover alloc "
                    "restart {:.8}",
                    group.name(), describe(*refusal), deadline_text(since, length), (*held)->brief.id),
        since, refusal->awaited.record->alloc->id());
}

// Reports a drain that has moved none of the group's allocations for a minute.
std::optional<JobBlocker> held_drain(const State& state, const model::Job& job, const model::TaskGroup& group,
                                     TrackedTime& time) {
    int64_t last_placed = 0;
    AllocPtr draining;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        if (record->brief.terminal() || record->alloc.task_group() != group.name()) return;
        last_placed = std::max(last_placed, record->brief.create_time);
        if (const auto node = state.node(record->brief.node_id);
            node && node->has_drain_strategy() && stays_on_node(*record->alloc) && !drains_last(*record))
            draining = record;
    });
    if (!draining) return {};
    const auto node = state.node(draining->brief.node_id);
    const auto& drain = node->drain_strategy();
    // A replacement that keeps failing is placed again and again, which is no progress.
    const bool is_retried = has_surged(*draining->alloc) && latest_replacement(state, draining)->brief.id !=
                                                                draining->alloc->next_allocation();
    const int64_t since = std::max(is_retried ? 0 : last_placed, drain.started_at());
    if (!time.has_reached(since + kWaitReportedAfterNs)) return {};
    const auto deadline = drain.deadline() > 0
                              ? "It is stopped at " + deadline_text(drain.force_deadline(), 0)
                              : "The drain has no deadline";
    if (has_surged(*draining->alloc))
        return make_wait(
            "drain-waiting",
            fmt::format("Group {:?} keeps serving on draining node {:?} because its replacement is "
                        "not healthy. {}. For the cause, run: drover alloc status {:.8}",
                        group.name(), node->name(), deadline, latest_replacement(state, draining)->brief.id),
            since, draining->alloc->id());
    const auto refusal = StopBudget(state, job, group, {StopOperation::Drain, time.now()}).check(*draining);
    return make_wait(
        "drain-waiting",
        fmt::format("Group {:?} cannot leave draining node {:?} because {}. {}. To stop it now, run: drover "
                    "node drain -enable -force {:.8}",
                    group.name(), node->name(),
                    refusal ? describe(*refusal)
                            : "it fits on no other node, and so waits for the node's other allocations",
                    deadline, node->id()),
        since, draining->alloc->id());
}

}  // namespace

UpdateOutlook update_outlook(const State& state, const model::Deployment& deployment, const std::string& name,
                             int64_t now) {
    if (deployment.status() != model::kDeploymentRunning) return {};
    const auto job =
        state.job_version(deployment.namespace_(), deployment.job_id(), deployment.job_version());
    const auto* group = job ? model::find_group(*job, name) : nullptr;
    const auto part = deployment.task_groups().find(name);
    if (!group || part == deployment.task_groups().end()) return {};
    const bool per_node = model::runs_on_every_node(job->type());
    if (awaits_promotion(part->second) &&
        (!per_node || part->second.placed_canaries_size() >= part->second.desired_canaries()))
        return {};
    auto outdated = outdated_allocs(state, *job);
    std::erase_if(outdated, [&](const AllocPtr& record) {
        const auto node = state.node(record->brief.node_id);
        return record->alloc.task_group() != name || is_cut_off(node.get()) ||
               (per_node && !node_ready(*node));
    });
    if (outdated.empty()) return {};
    const StopBudget budget(state, *job, *group, {StopOperation::Update, now});
    if (std::ranges::any_of(outdated, [&](const AllocPtr& record) { return !budget.check(*record); }))
        return {.may_proceed = true};
    return {.refusal = budget.check(*outdated.front())};
}

std::vector<JobBlocker> stop_waits(const State& state, const model::Job& job, TrackedTime& time) {
    std::vector<JobBlocker> waits;
    if (model::runs_to_completion(job.type())) return waits;
    for (const auto find : {held_deployment, held_template_change, held_drain})
        for (const auto& group : job.task_groups())
            if (auto wait = find(state, job, group, time)) {
                waits.push_back(std::move(*wait));
                break;
            }
    return waits;
}

}  // namespace drover::server
