// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_spec.h"

#include "base/clock.h"
#include "model/interruption.h"
#include "model/status.h"

namespace drover::agent {
namespace {

constexpr int64_t kKillTimeoutDefault = 5 * kSecond;

// The task's own restart block lies on top of the group's; registration has filled in both, so defaults here
// only matter for jobs that came another way.
RestartRules rules(const std::string& job_type, const model::TaskGroup& group, const model::Task& task) {
    const bool batch = model::runs_to_completion(job_type);
    RestartRules out;
    out.attempts = batch ? 3 : 2;
    out.interval_ns = batch ? 24 * kHour : 30 * kMinute;
    out.delay_ns = 15 * kSecond;
    for (const auto* policy : {&group.restart_policy(), &task.restart_policy()}) {
        if (policy->has_attempts()) out.attempts = policy->attempts();
        if (policy->has_interval()) out.interval_ns = policy->interval();
        if (policy->has_delay()) out.delay_ns = policy->delay();
        if (policy->has_mode()) out.mode = policy->mode() == "delay" ? RestartMode::Delay : RestartMode::Fail;
    }
    out.on_success = !batch;
    if (task.has_lifecycle() && !task.lifecycle().hook().empty()) {
        const auto& hook = task.lifecycle().hook();
        if (hook == model::kLifecyclePoststop)
            out.on_success = false;
        else
            out.on_success = task.lifecycle().sidecar();
    }
    return out;
}

}  // namespace

std::optional<ReportedEnd> reported_end(const model::TaskState& state) {
    if (state.end_cause() == model::END_SUCCEEDED)
        return ReportedEnd{ReportedEnd::Succeeded, state.started_at()};
    const auto is_shutdown = [&](const model::TaskEvent& event) {
        return event.type() == model::kEventInterrupted && event.time() >= state.started_at();
    };
    if (std::ranges::none_of(state.events(), is_shutdown)) return std::nullopt;
    return ReportedEnd{ReportedEnd::Shutdown, state.started_at()};
}

TaskSpec make_task_spec(const model::Allocation& alloc, const model::TaskGroup& group,
                        const model::Task& task, int64_t kill_timeout_ns_max) {
    TaskSpec spec;
    spec.alloc_id = alloc.id();
    spec.name = task.name();
    spec.restart = rules(alloc.job().type(), group, task);
    spec.kill_timeout_ns =
        std::min(task.has_kill_timeout() ? task.kill_timeout() : kKillTimeoutDefault, kill_timeout_ns_max);
    spec.shutdown_delay_ns = task.shutdown_delay();
    spec.kill_signal = task.kill_signal();
    // Without restarts, a reboot would fail a submitted run. The servers requeue it instead, with its gang.
    const bool servers_requeue = group.requeue() && spec.restart.attempts == 0 &&
                                 std::ranges::any_of(group.tasks(), &model::Task::has_init);
    spec.requeue = (model::allows_requeue(group) && !servers_requeue) ||
                   task.lifecycle().hook() == model::kLifecyclePoststop;
    spec.resumes_after_shutdown =
        !spec.requeue && model::keeps_files_after_shutdown(group) && group.gang().empty();
    if (!spec.requeue && model::resumes_as_gang(alloc.job(), group)) spec.shutdown_notice_ns = kSecond;
    spec.stops_when_cut_off =
        group.disconnect().stop_on_client_after() > 0 && task.lifecycle().hook() != model::kLifecyclePoststop;
    if (const auto state = alloc.task_states().find(task.name()); state != alloc.task_states().end())
        spec.reported_end = reported_end(state->second);
    return spec;
}

}  // namespace drover::agent
