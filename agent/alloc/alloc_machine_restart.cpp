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
    if (tasks.size() == 1 && !delays_restart(tasks[0], request.counts))
        return send(tasks[0], task_event::Restart{request.reason, request.dead_too, request.counts});
    auto& order = *record_.mutable_restart();
    if (order.tasks().empty()) {
        order.set_reason(request.reason);
        order.set_dead_too(request.dead_too);
        order.set_counts(request.counts);
        restart_delay_began_ns_ = 0;
    }
    for (const auto& task : tasks_)
        if (std::ranges::count(tasks, task.name) > 0 && !restarting(task)) order.add_tasks(task.name);
    persist();
}

// Returns true if the group's services are deregistered for its shutdown_delay before the task restarts.
bool AllocMachine::delays_restart(const std::string& name, bool counts) const {
    const auto task = std::ranges::find(tasks_, name, &TaskView::name);
    return spec_.shutdown_delay_ns > 0 && !counts && hooks_ == Hooks::Ready && task != tasks_.end() &&
           task->role == TaskRole::Main && task->running;
}

// Restarts the listed tasks in shutdown order: each batch waits until the previous one has exited.
void AllocMachine::advance_restart() {
    const client::RestartOrder order = record_.restart();
    std::set<std::string> left(order.tasks().begin(), order.tasks().end());
    if (left.empty()) return;
    if (wanted() != Wanted::Run) left.clear();
    if (std::ranges::any_of(left, [&](const auto& name) { return delays_restart(name, order.counts()); })) {
        notify_hooks(Stage::BeforeKill);
        if (!shutdown_delay_is_over(restart_delay_began_ns_)) return;
    }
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
