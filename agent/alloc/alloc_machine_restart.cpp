// SPDX-License-Identifier: Apache-2.0
// Restarts several tasks together, on request or because a hook's resource was lost, and notifies the
// allocation's hooks of lifecycle changes.
#include <algorithm>
#include <set>

#include "agent/alloc/alloc_machine.h"

namespace drover::agent {

void AllocMachine::on(const alloc_event::Restart& asked) {
    if (phase_ != Phase::Live) return;
    restart(asked);
    look();
}

void AllocMachine::restart(const alloc_event::Restart& asked) {
    const auto& tasks = asked.tasks;
    if (tasks.empty()) return;
    const bool all = std::all_of(tasks_.begin(), tasks_.end(), [&tasks](const TaskView& task) {
        return task.role != TaskRole::Main || !task.running ||
               std::find(tasks.begin(), tasks.end(), task.name) != tasks.end();
    });
    if (all) tell_hooks(Turn::BeforeKill);
    if (tasks.size() == 1)
        return tell(tasks[0], task_event::Restart{asked.reason, asked.dead_too, asked.counts});
    if (!record_.restart().tasks().empty()) return;
    auto& order = *record_.mutable_restart();
    order.set_reason(asked.reason);
    order.set_dead_too(asked.dead_too);
    order.set_counts(asked.counts);
    order.mutable_tasks()->Assign(tasks.begin(), tasks.end());
    persist();
}

// Restarts the listed tasks in shutdown order: each batch waits until the previous one has exited.
void AllocMachine::restart_in_turn() {
    const client::RestartOrder order = record_.restart();
    std::set<std::string> left(order.tasks().begin(), order.tasks().end());
    if (left.empty()) return;
    if (wanted() != Wanted::Run) left.clear();
    auto seen = tasks_;
    for (auto& task : seen) {
        if (task.dead && left.erase(task.name) != 0 && order.dead_too())
            tell(task.name, task_event::Restart{order.reason(), true});
        const bool listed = left.contains(task.name);
        task.killing = !listed && task.restarting;
        task.dead = !listed && !task.killing;
    }
    for (const auto& name : next_to_end(seen)) {
        left.erase(name);
        tell(name, task_event::Restart{order.reason(), true, order.counts()});
    }
    if (left.size() == static_cast<size_t>(order.tasks_size())) return;
    record_.mutable_restart()->mutable_tasks()->Assign(left.begin(), left.end());
    persist();
}

bool AllocMachine::restarting(const TaskView& task) const {
    const auto& listed = record_.restart().tasks();
    return task.restarting || std::find(listed.begin(), listed.end(), task.name) != listed.end();
}

// ---- hooks

void AllocMachine::on(const alloc_event::HooksLost& lost) {
    if (phase_ != Phase::Live || hooks_ != Hooks::Ready) return;
    hooks_ = Hooks::Lost;
    lost_ = lost.what;
    look();
}

// Recreates lost resources, such as a network that disappeared with dockerd. Restarts the running tasks, and
// runs the prestart hooks again once all of them have exited.
void AllocMachine::renew_hooks() {
    if (hooks_ != Hooks::Lost) return;
    if (wanted() != Wanted::Run) {  // the tasks are stopping, so nothing is recreated
        hooks_ = Hooks::Ready;
        actions_.emplace_back(alloc_action::AnswerStarts{lost_});
        return;
    }
    bool held = false;
    std::vector<std::string> steady;
    for (const auto& task : tasks_) {
        held = held || task.held;
        if (task.steady && !restarting(task)) steady.push_back(task.name);
    }
    restart({.tasks = steady, .reason = lost_});
    if (held) return;
    hooks_ = Hooks::Renewing;
    actions_.emplace_back(alloc_action::PrepareHooks{});
}

// Notifies the hooks when all main tasks are running (except paused and completed ones), and when none is.
void AllocMachine::tell_turns() {
    bool up = false;
    bool stays = false;  // a main task is running and not being paused
    bool all = !spec_.stop && wanted() == Wanted::Run;
    for (const auto& task : tasks_) {
        if (task.role != TaskRole::Main) continue;
        up = up || task.running;
        if (task.paused || (task.dead && !task.failed && !task.leader)) continue;
        stays = stays || task.running;
        all = all && task.steady && task.attached && !task.killing && !restarting(task);
    }
    const bool serves = (serving_ || has_run()) && serving(tasks_);
    if (!serves && turn_ == Turn::Exited) tell_hooks(Turn::BeforeKill);
    serving_ = serves;
    if (stays && all) tell_hooks(Turn::Running);
    if (up && !stays) tell_hooks(Turn::BeforeKill);
    if (!up) tell_hooks(Turn::Exited);
}

void AllocMachine::tell_hooks(Turn turn) {
    if (turn == turn_ || (turn == Turn::BeforeKill && turn_ == Turn::Exited && !serving_)) return;
    turn_ = turn;
    actions_.emplace_back(alloc_action::TellHooks{turn});
}

}  // namespace drover::agent
