// SPDX-License-Identifier: Apache-2.0
// Restarts several tasks together, on request or because a hook's resource was lost, and notifies the
// allocation's hooks of lifecycle changes.
#include <algorithm>
#include <set>

#include "agent/alloc/alloc_machine.h"

namespace drover::agent {

void AllocMachine::on(const alloc_event::Restart& request) {
    if (phase_ != Phase::Live || stopping()) return;
    restart(request);
    evaluate();
}

void AllocMachine::restart(const alloc_event::Restart& request) {
    const auto& tasks = request.tasks;
    if (tasks.empty()) return;
    const bool all = std::all_of(tasks_.begin(), tasks_.end(), [&tasks](const TaskView& task) {
        return task.role != TaskRole::Main || !task.running ||
               std::find(tasks.begin(), tasks.end(), task.name) != tasks.end();
    });
    if (all) notify_hooks(Stage::BeforeKill);
    if (tasks.size() == 1)
        return send(tasks[0], task_event::Restart{request.reason, request.dead_too, request.counts});
    if (!record_.restart().tasks().empty()) return;
    auto& order = *record_.mutable_restart();
    order.set_reason(request.reason);
    order.set_dead_too(request.dead_too);
    order.set_counts(request.counts);
    order.mutable_tasks()->Assign(tasks.begin(), tasks.end());
    persist();
}

// Restarts the listed tasks in shutdown order: each batch waits until the previous one has exited.
void AllocMachine::advance_restart() {
    const client::RestartOrder order = record_.restart();
    std::set<std::string> left(order.tasks().begin(), order.tasks().end());
    if (left.empty()) return;
    if (wanted() != Wanted::Run) left.clear();
    auto seen = tasks_;
    for (auto& task : seen) {
        if (task.dead && left.erase(task.name) != 0 && order.dead_too())
            send(task.name, task_event::Restart{order.reason(), true});
        const bool listed = left.contains(task.name);
        task.killing = !listed && task.restarting;
        task.dead = !listed && !task.killing;
    }
    for (const auto& name : next_to_end(seen)) {
        left.erase(name);
        send(name, task_event::Restart{order.reason(), true, order.counts()});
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
    evaluate();
}

// Recreates lost resources, such as a network that disappeared with dockerd. Restarts the running tasks, and
// runs the prestart hooks again once all of them have exited.
void AllocMachine::renew_hooks() {
    if (hooks_ != Hooks::Lost) return;
    if (wanted() != Wanted::Run) {  // the tasks are stopping, so nothing is recreated
        hooks_ = Hooks::Ready;
        actions_.emplace_back(alloc_action::ResumeStarts{lost_});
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

// Notifies the hooks at two points: when all main tasks are running (not counting paused and completed ones),
// and when no main task is running any more.
void AllocMachine::update_stage() {
    bool up = false;
    bool stays = false;  // a main task is running and not being paused
    bool all = !shutdown_ && !spec_.stop && wanted() == Wanted::Run;
    for (const auto& task : tasks_) {
        if (task.role != TaskRole::Main) continue;
        up = up || task.running;
        if (task.paused || (task.dead && !task.failed && !task.leader)) continue;
        stays = stays || task.running;
        all = all && task.steady && task.attached && !task.killing && !restarting(task);
    }
    const bool serves = (serving_ || has_run()) && serving(tasks_);
    if (!serves && stage_ == Stage::Exited) notify_hooks(Stage::BeforeKill);
    serving_ = serves;
    if (stays && all) notify_hooks(Stage::Running);
    if (up && !stays) notify_hooks(Stage::BeforeKill);
    if (!up) notify_hooks(Stage::Exited);
}

void AllocMachine::notify_hooks(Stage stage) {
    if (stage == stage_ || (stage == Stage::BeforeKill && stage_ == Stage::Exited && !serving_)) return;
    stage_ = stage;
    actions_.emplace_back(alloc_action::NotifyHooks{stage});
}

}  // namespace drover::agent
