// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/coordinator.h"

#include <algorithm>
#include <optional>

namespace drover::agent {
namespace {

bool is_sidecar(const TaskView& task) {
    return task.role == TaskRole::PrestartSidecar || task.role == TaskRole::PoststartSidecar;
}

// Returns false for a prestart task that later tasks must still wait for.
bool prestart_ready(const TaskView& task) {
    if (task.role == TaskRole::Prestart) return task.dead && !task.failed;
    if (task.role == TaskRole::PrestartSidecar) return task.running || (task.dead && !task.failed);
    return true;
}

bool gate_open(const TaskView& task, const std::vector<TaskView>& tasks) {
    const auto all = [&](auto predicate) { return std::all_of(tasks.begin(), tasks.end(), predicate); };
    switch (task.role) {
        case TaskRole::Prestart:
        case TaskRole::PrestartSidecar:
            return true;
        case TaskRole::Main:
            return all(prestart_ready);
        case TaskRole::Poststart:
        case TaskRole::PoststartSidecar:
            if (all([](const TaskView& other) { return other.role != TaskRole::Main; }))
                return all(prestart_ready);
            return all([](const TaskView& other) {
                return other.role != TaskRole::Main || other.running || other.dead;
            });
        case TaskRole::Poststop:
            return all([](const TaskView& other) { return other.role == TaskRole::Poststop || other.dead; });
    }
    return false;
}

// Leader first and alone, then everything but sidecars, then sidecars; poststop tasks only when abandoned.
void kill_in_order(const std::vector<TaskView>& tasks, bool poststop_too, const KillOrder& pattern,
                   Coordination& out) {
    const auto stage_of = [](const TaskView& task) {
        if (task.leader) return 0;
        return is_sidecar(task) ? 2 : 1;
    };
    int stage = 3;
    for (const auto& task : tasks) {
        if (task.dead || (task.role == TaskRole::Poststop && !poststop_too)) continue;
        stage = std::min(stage, stage_of(task));
    }
    for (const auto& task : tasks) {
        if (task.dead || task.killing || (task.role == TaskRole::Poststop && !poststop_too)) continue;
        if (stage_of(task) != stage) continue;
        KillOrder order = pattern;
        order.task = task.name;
        out.kill.push_back(std::move(order));
    }
}

std::optional<KillOrder> reason_to_end(const std::vector<TaskView>& tasks, Wanted wanted) {
    if (wanted != Wanted::Run) return KillOrder{};
    for (const auto& task : tasks)
        if (task.dead && task.failed && task.role != TaskRole::Poststop)
            return KillOrder{"", KillOrder::Why::SiblingFailed, task.name};
    if (std::ranges::any_of(tasks, [](const TaskView& task) { return task.leader && task.dead; }))
        return KillOrder{"", KillOrder::Why::LeaderDead, ""};
    const bool main_dead = std::ranges::all_of(tasks, [](const TaskView& task) {
        return task.dead || is_sidecar(task) || task.role == TaskRole::Poststop;
    });
    if (main_dead) return KillOrder{"", KillOrder::Why::MainDead, ""};
    return std::nullopt;
}

}  // namespace

bool is_ending(const std::vector<TaskView>& tasks, Wanted wanted) {
    return reason_to_end(tasks, wanted).has_value();
}

TaskRole task_role(const std::string& hook, bool sidecar) {
    if (hook == "prestart") return sidecar ? TaskRole::PrestartSidecar : TaskRole::Prestart;
    if (hook == "poststart") return sidecar ? TaskRole::PoststartSidecar : TaskRole::Poststart;
    if (hook == "poststop") return TaskRole::Poststop;
    return TaskRole::Main;
}

std::vector<std::string> next_to_end(const std::vector<TaskView>& tasks) {
    Coordination found;
    kill_in_order(tasks, true, KillOrder{}, found);
    std::vector<std::string> names;
    for (auto& order : found.kill) names.push_back(std::move(order.task));
    return names;
}

bool all_dead(const std::vector<TaskView>& tasks) {
    return std::all_of(tasks.begin(), tasks.end(), [](const TaskView& task) { return task.dead; });
}

bool work_succeeded(const std::vector<TaskView>& tasks) {
    const bool has_leader = std::ranges::any_of(tasks, &TaskView::leader);
    const bool has_main = std::ranges::count(tasks, TaskRole::Main, &TaskView::role) > 0;
    return std::ranges::all_of(tasks, [&](const TaskView& task) {
        if (has_leader) return !task.leader || task.succeeded;
        return task.succeeded ||
               (has_main ? task.role != TaskRole::Main : is_sidecar(task) || task.role == TaskRole::Poststop);
    });
}

Coordination coordinate(const std::vector<TaskView>& tasks, Wanted wanted) {
    Coordination out;
    const auto reason = reason_to_end(tasks, wanted);
    const bool winding_down = reason.has_value();
    if (reason) kill_in_order(tasks, wanted == Wanted::Abandon, *reason, out);
    if (std::any_of(tasks.begin(), tasks.end(), [](const TaskView& task) { return task.restarting; }))
        return out;
    for (const auto& task : tasks) {
        if (task.begun || task.dead || task.killing || task.paused) continue;
        const bool poststop = task.role == TaskRole::Poststop;
        if (winding_down && (!poststop || wanted == Wanted::Abandon)) continue;
        if (gate_open(task, tasks)) out.start.push_back(task.name);
    }
    return out;
}

ClientStatus client_status(const std::vector<TaskView>& tasks) {
    bool failed = false;
    bool held = false;  // a task may still use what the allocation was given
    bool pending = false;
    bool running = false;
    for (const auto& task : tasks) {
        failed = failed || (task.dead && task.failed);
        held = held || !task.dead;
        running = running || task.running;
        pending = pending || (!task.running && !task.dead);
    }
    if (failed && !held) return {"failed", "Failed tasks"};
    if (running) return {"running", "Tasks are running"};
    if (pending) return {"pending", "No tasks have started"};
    return {"complete", "All tasks have completed"};
}

}  // namespace drover::agent
