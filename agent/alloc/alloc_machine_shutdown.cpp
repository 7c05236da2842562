// SPDX-License-Identifier: Apache-2.0
// Stops an allocation's tasks for the node's shutdown, in the same order as any other stop. The allocation
// does not end: the next agent starts its tasks again.
#include <algorithm>

#include "agent/alloc/alloc_machine.h"
#include "agent/task/events.h"

namespace drover::agent {

using Urgency = alloc_event::NodeShutdown::Urgency;

void AllocMachine::on(const alloc_event::NodeShutdown& request) {
    const bool first = !shutdown_;
    if (!shutdown_) shutdown_ = Shutdown{};
    shutdown_->urgency = request.urgency;
    if (first && phase_ == Phase::Live) prevent_starts();
    if (request.urgency != Urgency::Orderly && phase_ == Phase::Live)
        for (const auto& task : tasks_)
            if (task.held && !task.interruptible) send(task.name, task_event::Interrupt{true});
    evaluate();
}

void AllocMachine::prevent_starts() {
    for (const auto& task : tasks_)
        if (task.role != TaskRole::Poststop) send(task.name, task_event::NodeShutdown{});
}

bool AllocMachine::stopped_for_shutdown(const std::vector<TaskView>& tasks) const {
    if (!shutdown_ || phase_ == Phase::Ending || std::ranges::any_of(tasks, &TaskView::held)) return false;
    return phase_ != Phase::Live || shutdown_->done;
}

void AllocMachine::advance_shutdown(Shutdown& shutdown) {
    shutdown.done = false;
    if (shutdown.urgency != Urgency::Orderly) spec_.no_shutdown_delay = true;
    advance_stop();
    notify_hooks(Stage::BeforeKill);
    update_stage();
    if (sent_) return;
    if (all_dead(tasks_)) return end();
    const bool at_once = shutdown.urgency == Urgency::AllAtOnce;
    if (!at_once && is_ending(tasks_, wanted()))
        coordinate_tasks();
    else if (shutdown_delay_is_over(shutdown.delay_began_ns))
        interrupt_tasks(shutdown);
    if (sent_) return;
    shutdown.done = at_once || std::ranges::none_of(tasks_, [](const TaskView& task) {
                        return task.role == TaskRole::Poststop && task.in_setup;
                    });
    report();
}

void AllocMachine::interrupt_tasks(Shutdown& shutdown) {
    const bool at_once = shutdown.urgency == Urgency::AllAtOnce;
    auto seen = tasks_;
    for (auto& task : seen) {
        task.dead = !task.held || task.role == TaskRole::Poststop;
        // A task that is still being recovered may turn out to have finished.
        task.killing = !task.interruptible || task.recovering;
    }
    const auto next = next_to_end(seen);
    for (const auto& task : tasks_) {
        if (at_once ? !task.interruptible : std::ranges::count(next, task.name) == 0) continue;
        send(task.name, task_event::Interrupt{spec_.no_shutdown_delay});
        shutdown.needs_poststop = true;
    }
    if (!at_once && all_dead(seen) && std::exchange(shutdown.needs_poststop, false)) run_poststop_tasks();
}

// Poststop tasks may undo the work of prestart and poststart tasks, so those run again after the shutdown.
void AllocMachine::run_poststop_tasks() {
    const auto can_run = [](const TaskView& task) {
        return task.role == TaskRole::Poststop && !task.begun && !task.paused;
    };
    if (std::ranges::none_of(tasks_, can_run)) return;
    for (const auto& task : tasks_)
        if (task.dead && (task.role == TaskRole::Prestart || task.role == TaskRole::Poststart))
            send(task.name, task_event::Restart{"Running poststop tasks for the node shutdown", true});
    for (const auto& task : tasks_)
        if (can_run(task)) send(task.name, task_event::GateOpened{.for_shutdown = true});
}

}  // namespace drover::agent
