// SPDX-License-Identifier: Apache-2.0
// Pauses tasks outside their schedule or at an operator's request. The pause is stored in the task's record,
// so it survives an agent restart.
#include <algorithm>

#include "agent/alloc/alloc_machine.h"
#include "agent/task/events.h"
#include "base/clock.h"
#include "model/status.h"

namespace drover::agent {

void AllocMachine::on(const alloc_event::Pause& request) {
    if (phase_ != Phase::Live) return;
    if (!request.paused)
        send(request.task, by_schedule(request.task));
    else if (*request.paused)
        send(request.task, task_event::Pause{std::string(model::kPauseByOperator), "Paused by an operator"});
    else
        send(request.task, task_event::Pause{std::string(model::kPauseOverruled),
                                             "An operator has overridden the task's schedule"});
}

void AllocMachine::report_invalid_schedules() {
    for (const auto& [task, schedule] : spec_.schedules)
        if (!schedule)
            send(task, task_event::Note{events::hook_failed(
                           now_ns_, "Ignoring the task's invalid schedule: " + schedule.error().message())});
}

void AllocMachine::apply_schedules() {
    if (spec_.stop || wanted() != Wanted::Run) return;
    for (const auto& task : tasks_) {
        if (task.dead || task.killing || task.by_operator) continue;
        if (auto now = by_schedule(task.name); model::is_pause(now.state) != task.paused)
            send(task.name, std::move(now));
    }
}

task_event::Pause AllocMachine::by_schedule(const std::string& task) {
    const auto found = spec_.schedules.find(task);
    if (found == spec_.schedules.end() || !found->second) return {"", "Not paused"};
    const auto& schedule = *found->second;
    const auto span = schedule.at(now_ns_);
    // Rechecks every minute, because timers do not notice clock changes or system suspend.
    const int64_t minute = (now_ns_ / kMinute + 1) * kMinute;
    due(span.until == 0 ? minute : std::min(span.until, minute));
    const auto until = span.until == 0 ? "indefinitely" : "until " + schedule.text(span.until);
    if (span.open) return {"", "Scheduled to run " + until};
    return {std::string(model::kPauseBySchedule), "Paused by its schedule " + until};
}

}  // namespace drover::agent
