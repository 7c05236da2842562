// SPDX-License-Identifier: Apache-2.0
#include "server-lite/diagnosis/job_waits.h"

#include "base/clock.h"
#include "model/dependencies.h"
#include "model/status.h"
#include "model/template_errors.h"
#include "server-lite/diagnosis/stop_waits.h"
#include "server-lite/runs/alloc_failure.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/serving/serving.h"
#include "server-lite/state/packed_tasks.h"

namespace drover::server {
namespace {

using OptionalWait = std::optional<JobBlocker>;

void keep_longest(OptionalWait& longest, OptionalWait other) {
    if (other && (!longest || other->time < longest->time)) longest = std::move(other);
}

// Returns a pending task's latest event that is about its start, or null.
const model::TaskEvent* latest_start_event(const model::TaskState& task) {
    for (int i = task.events_size() - 1; i >= 0; --i) {
        const auto& type = task.events(i).type();
        if (type != "Alloc Unhealthy" && type != "Reconnected" && type != "Prefetch") return &task.events(i);
    }
    return nullptr;
}

// Returns when the task became pending, on the servers' clock. The client's clock only measures an interval.
int64_t pending_since(const model::Allocation& alloc, const model::TaskState& task) {
    int64_t began = task.last_restart(), latest = 0;
    for (const auto& event : task.events())
        if (event.type() == "Running" || event.type() == "Failed Restoring Task")
            began = std::max(began, event.time());
    if (began == 0 && task.started_at() == 0) return alloc.create_time();
    for (const auto& [name, other] : alloc.task_states())
        for (const auto& event : other.events()) latest = std::max(latest, event.time());
    return alloc.modify_time() - (began == 0 ? 0 : std::max<int64_t>(0, latest - began));
}

// Explains why a pending task has not started. `prestart` names a running task that must finish first.
OptionalWait pending_task_wait(const model::Allocation& alloc, const model::Task& task,
                               const std::string& prestart) {
    const auto& shown = alloc.task_states().at(task.name());
    const auto* event = latest_start_event(shown);
    // A pause is intended, and a restart delay is reported as the failure that caused it.
    if (model::is_pause(shown.paused()) || (event && event->start_delay() > 0)) return {};
    std::string cause = "the node is preparing the allocation";
    if (!prestart.empty())
        cause = fmt::format("prestart task {:?} has not finished", prestart);
    else if (event && event->type() != "Received")
        cause = event->display_message();
    const bool poststop = task.lifecycle().hook() == model::kLifecyclePoststop;
    return make_wait("task-waiting", fmt::format("Task {:?} has not started: {}", task.name(), cause),
                     poststop ? alloc.modify_time() : pending_since(alloc, shown), alloc.id());
}

// Looks only at the first lifecycle stage that has a pending task, since the later stages wait for that one.
OptionalWait alloc_wait(const model::TaskGroup& group, const model::Allocation& alloc) {
    if (alloc.task_states().empty())
        return make_wait(
            "task-waiting",
            fmt::format("Node {:?} has not reported on allocation {:.8}", alloc.node_name(), alloc.id()),
            alloc.create_time(), alloc.id());
    std::string prestart;
    bool running = false;
    for (const auto stage : {model::kLifecyclePrestart, std::string_view(), model::kLifecyclePoststart,
                             model::kLifecyclePoststop}) {
        if (stage == model::kLifecyclePoststop && running) break;
        const std::string awaited = prestart;
        OptionalWait longest;
        bool pending = false;
        for (const auto& task : group.tasks()) {
            const auto found = alloc.task_states().find(task.name());
            if (task.lifecycle().hook() != stage || found == alloc.task_states().end()) continue;
            if (found->second.state() == model::kTaskStatePending) {
                pending = true;
                keep_longest(longest, pending_task_wait(alloc, task, awaited));
            } else if (found->second.state() == model::kTaskStateRunning) {
                running = true;
                if (stage == model::kLifecyclePrestart && !task.lifecycle().sidecar()) prestart = task.name();
            }
        }
        if (pending) return longest;
    }
    return {};
}

OptionalWait unconfirmed_stop(const State& state, const AllocRecord& record) {
    const auto node = must_confirm_stop(record) ? state.node(record.brief.node_id) : nullptr;
    if (!node || !is_cut_off(node.get())) return {};
    return make_wait(
        "task-waiting",
        fmt::format("Allocation {0:.8} has replace = false, and may still run on unreachable node {1:?}. "
                    "If it is gone, run: drover alloc stop -force {0:.8}",
                    record.brief.id, node->name()),
        record.brief.modify_time, record.alloc->id());
}

OptionalWait longest_task_wait(const State& state, const model::Job& job, TrackedTime& time) {
    OptionalWait longest;
    OptionalWait cause;
    int64_t count = 0;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        const auto& brief = record->brief;
        keep_longest(cause, unconfirmed_stop(state, *record));
        if (brief.terminal() || brief.client_status == model::kAllocClientUnknown || !record->job) return;
        const bool unreported = brief.client_status == model::kAllocClientPending && !brief.has_task_states;
        if (!unreported && !has_task_in_state(*record, model::kTaskStatePending)) return;
        if (!time.has_reached(brief.create_time + kWaitReportedAfterNs)) return;
        const auto alloc = record->alloc.without(kAllocMetrics | kAllocResources);
        const auto* group = model::find_group(*record->job, alloc.task_group());
        auto wait = group ? alloc_wait(*group, alloc) : OptionalWait();
        if (!wait || !time.has_reached(wait->time + kWaitReportedAfterNs)) return;
        ++count;
        keep_longest(longest, std::move(wait));
    });
    if (longest && count > 1) longest->description += fmt::format(" ({} allocations are waiting)", count);
    return cause ? cause : longest;
}

OptionalWait failing_template(const State& state, const model::Job& job) {
    OptionalWait longest;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        const auto* group = record->brief.terminal() || !record->job
                                ? nullptr
                                : model::find_group(*record->job, record->alloc.task_group());
        const auto is_failure = [](const PackedEvent& event) {
            return event.has_detail(model::kTemplateFailing);
        };
        if (!group || !has_templates(*group) || !has_task_event(*record, is_failure)) return;
        for (const auto& [name, task] : record->alloc->task_states()) {
            if (task.state() == model::kTaskStateDead) continue;
            for (const auto& [path, event] : model::failing_templates(task))
                keep_longest(longest, make_wait("template-failing",
                                                fmt::format("A template of task {:?} fails, so new "
                                                            "allocations cannot start. Correct its data. {}",
                                                            name, event->display_message()),
                                                event->time(), record->alloc->id()));
        }
    });
    return longest;
}

// Two failures within this time are a crash loop, and a run of this length ends one.
constexpr int64_t kCrashLoopNs = 5 * kMinute;

// Returns the events of the failures that a task had shortly before its latest start. Only a failure delays
// the restart.
std::vector<const model::TaskEvent*> recent_failures(const model::TaskState& task) {
    std::vector<const model::TaskEvent*> failures;
    for (int i = 1; i < task.events_size(); ++i)
        if (const auto& event = task.events(i); event.type() == "Restarting" && event.start_delay() > 0 &&
                                                event.time() + kCrashLoopNs > task.started_at())
            failures.push_back(&task.events(i - 1));
    return failures;
}

// Covers the time between two crashes, in which the job's health is `running`.
OptionalWait crash_loop(const State& state, const model::Job& job, TrackedTime& time) {
    if (model::runs_to_completion(job.type())) return {};
    OptionalWait longest;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        const auto& brief = record->brief;
        const auto is_restart = [](const PackedEvent& event) { return event.type() == "Restarting"; };
        if (brief.terminal() || brief.client_status != model::kAllocClientRunning ||
            time.has_reached(brief.modify_time + kCrashLoopNs) || !has_task_event(*record, is_restart))
            return;
        const auto alloc = record->alloc.without(kAllocMetrics | kAllocResources);
        const int64_t started = brief.modify_time - min_uptime(alloc, brief.modify_time);
        if (time.has_reached(started + kCrashLoopNs)) return;
        for (const auto& task : group_of(*record).tasks()) {
            const auto found = alloc.task_states().find(task.name());
            if (found == alloc.task_states().end() || found->second.state() != model::kTaskStateRunning)
                continue;
            const auto failures = recent_failures(found->second);
            if (failures.size() < 2) continue;
            keep_longest(longest,
                         make_wait("task-crashing",
                                   fmt::format("Task {:?} runs again, but keeps failing: {}. For its "
                                               "output, run: drover alloc logs -stderr {:.8} {}",
                                               task.name(), failures.back()->display_message(), alloc.id(),
                                               task.name()),
                                   started, alloc.id()));
        }
    });
    return longest;
}

// Reports a new version of a service that its dependencies keep from being deployed.
OptionalWait dependency_wait(const State& state, const model::Job& job) {
    if (job.type() != model::kJobTypeService) return {};
    const auto hold = dependency_hold(state, job);
    const auto text = hold.empty() ? deferred_update(state, job)
                                   : fmt::format("version {} is {}; nothing is running", job.version(), hold);
    if (text.empty()) return {};
    const bool failed = model::dependencies_status(state.summaries.get(Jobs::key(job)).get()) ==
                        model::kDependencyUnsatisfiable;
    return make_wait(
        failed ? "dependency-failed" : "dependency-waiting",
        fmt::format("The deployment of {}. {}", text,
                    failed ? "Repair that job, and then submit this one again"
                           : "There is no deadline. To deploy now, submit the job without the dependency"),
        job.submit_time(), "");
}

OptionalWait reschedule_wait(const State& state, const model::Job& job, TrackedTime& time) {
    OptionalWait longest;
    for (const auto& record : replicas_at_risk(state, Jobs::key(job))) {
        if (!is_failed_replica(*record)) continue;
        const auto eval = state.eval(record->alloc->followup_eval_id());
        if (!eval || eval->status() != model::kEvalStatusPending || time.has_reached(eval->wait_until()))
            continue;
        // The allocations that made a deployment fail stay failed.
        if (const auto deployment = state.deployment(record->brief.deployment_id);
            deployment && deployment->status() == model::kDeploymentFailed &&
            !record->brief.healthy.value_or(false))
            continue;
        keep_longest(longest,
                     make_wait("reschedule-waiting",
                               fmt::format("Allocation {:.8} has failed, and will be replaced at {}. To "
                                           "replace it now, run: drover job eval -force-reschedule {}",
                                           record->brief.id,
                                           format_rfc3339(eval->wait_until() / kSecond * kSecond), job.id()),
                               eval->create_time(), record->alloc->id()));
    }
    return longest;
}

OptionalWait skipped_launches(const State& state, const model::Job& job) {
    const auto last = state.periodic_launches.get(Jobs::key(job));
    if (!last || !model::is_periodic_active(job)) return {};
    if (!last->refusal().empty())
        return make_wait("launch-skipped", "The latest launch was refused: " + last->refusal(), last->at(),
                         "");
    if (last->skipped() == 0) return {};
    const auto run = state.job(job.namespace_(), last->unfinished_run_id());
    if (!run || run->status() == model::kJobStatusDead) return {};
    return make_wait("launch-skipped",
                     fmt::format("Skipped {} launch{} because run {:?} has not finished (prohibit_overlap)",
                                 last->skipped(), last->skipped() == 1 ? "" : "es", run->id()),
                     last->at(), "");
}

}  // namespace

JobBlocker make_wait(const char* kind, std::string_view description, int64_t time,
                     const std::string& alloc_id) {
    return {.cause = JobBlocker::Cause::Wait,
            .description = summary_line(description),
            .time = time,
            .alloc_id = alloc_id,
            .kind = kind};
}

bool has_templates(const model::TaskGroup& group) {
    return std::ranges::any_of(group.tasks(),
                               [](const model::Task& task) { return !task.templates().empty(); });
}

std::vector<JobBlocker> job_waits(const State& state, const model::Job& job, TrackedTime& time) {
    std::vector<JobBlocker> waits;
    if (job.stop()) return waits;
    waits = stop_waits(state, job, time);
    if (auto wait = failing_template(state, job)) waits.push_back(std::move(*wait));
    if (auto wait = crash_loop(state, job, time)) waits.push_back(std::move(*wait));
    if (auto wait = dependency_wait(state, job)) waits.push_back(std::move(*wait));
    if (auto wait = reschedule_wait(state, job, time)) waits.push_back(std::move(*wait));
    if (auto wait = skipped_launches(state, job)) waits.push_back(std::move(*wait));
    if (auto wait = longest_task_wait(state, job, time)) waits.push_back(std::move(*wait));
    return waits;
}

std::optional<JobBlocker> longest_wait_of_runs(const State& state, const model::Job& job, TrackedTime& time) {
    if (!model::is_periodic(job) && !model::is_parameterized(job)) return {};
    OptionalWait longest;
    for (const auto& run : state.unfinished_children(job.namespace_(), job.id()))
        keep_longest(longest, longest_task_wait(state, *run, time));
    return longest;
}

}  // namespace drover::server
