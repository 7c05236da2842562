// SPDX-License-Identifier: Apache-2.0
// AllocRunner's answers to the API and to events of drivers and logd; on its strand like the rest of it.
#include "agent/alloc/alloc_runner.h"
#include "agent/task/events.h"
#include "base/clock.h"
#include "model/status.h"
#include "plugin-sdk/process/annotations.h"

namespace drover::agent {

const TaskRunner* AllocRunner::find(const std::string& task) const {
    const auto found = tasks_.find(task);
    return found == tasks_.end() ? nullptr : found->second.get();
}

Status AllocRunner::restart(const std::string& task, bool all_tasks, std::string_view requester) {
    using Phase = AllocMachine::Phase;
    DROVER_CHECK(begun());
    if (machine_.wanted() != Wanted::Run) {
        return make_error(Code::FailedPrecondition, "allocation {:?} is not running", id_);
    }
    if (!task.empty() && !tasks_.contains(task)) {
        return make_error(Code::NotFound, "Could not find task {:?} in allocation", task);
    }
    if (machine_.phase() != Phase::Live || all_dead(views()))
        return make_error(Code::FailedPrecondition,
                          "restart of an alloc that should not run: it is not running; to replace it, run: "
                          "drover alloc stop {:.8}",
                          id_);
    if (!task.empty()) {
        const auto phase = tasks_.at(task)->machine().record().phase();
        if (phase != client::RUNNING && phase != client::DELAY)
            return make_error(Code::FailedPrecondition, "Task not running");
        input(alloc_event::Restart{{task}, fmt::format("{} requested task to restart", requester), false});
        return {};
    }
    std::vector<std::string> names;
    for (const auto& [name, runner] : tasks_)
        if (all_tasks || runner->machine().record().state().state() == model::kTaskStateRunning)
            names.push_back(name);
    input(alloc_event::Restart{
        names, fmt::format("{} requested {} tasks to restart", requester, all_tasks ? "all" : "running"),
        all_tasks});
    return {};
}

Status AllocRunner::pause(const std::string& task, std::optional<bool> paused) {
    DROVER_CHECK(pause_state(task));
    const auto& runner = *tasks_.at(task);
    if (runner.task().lifecycle().hook() == "poststop")
        return make_error(Code::InvalidArgument, "task {:?} is a poststop task, which cannot be paused",
                          task);
    if (runner.machine().dead() || runner.machine().stop_request().kills())
        return make_error(Code::InvalidArgument, "task {:?} has ended, or is about to", task);
    input(alloc_event::Pause{task, paused});
    return {};
}

Result<std::string> AllocRunner::pause_state(const std::string& task) const {
    DROVER_CHECK(begun());
    const auto* runner = find(task);
    if (runner == nullptr) return make_error(Code::NotFound, "allocation {:?} has no task {:?}", id_, task);
    return runner->machine().record().state().paused();
}

void AllocRunner::restart_failed(const std::string& why) {
    std::vector<std::string> names;
    for (const auto& [name, runner] : tasks_)
        if (runner->machine().record().phase() == client::RUNNING) names.push_back(name);
    input(alloc_event::Restart{.tasks = names, .reason = why, .counts = true});
}

void AllocRunner::emit_event(const model::TaskEvent& event) {
    for (const auto& [name, runner] : tasks_) forward(name, task_event::Note{event});
    // The machine reports nothing while the hooks prepare the first start.
    if (machine_.phase() == AllocMachine::Phase::Setup && !has_run()) perform(alloc_action::Report{});
}

// After a restart of the agent its tasks run, but cannot be asked before the hooks have been looked at.
Status AllocRunner::begun() const {
    if (machine_.phase() >= AllocMachine::Phase::Live) return {};
    return make_error(Code::Unavailable, "allocation {:?} is being set up", id_);
}

void AllocRunner::signal(const std::string& task, const std::string& signal, std::function<void(Status)> done,
                         std::string_view requester) {
    if (Status now = begun(); !now) return done(std::move(now));
    const std::string reason = fmt::format("{} requested the signal", requester);
    if (!task.empty()) {
        const auto found = tasks_.find(task);
        if (found == tasks_.end()) return done(make_error(Code::NotFound, "Task not found"));
        return found->second->signal(signal, reason, std::move(done));
    }
    struct All {
        std::mutex mutex;
        size_t open = 0;
        std::string failed;
    };
    auto all = std::make_shared<All>();
    all->open = tasks_.size();
    for (auto& [name, runner] : tasks_) {
        runner->signal(signal, reason, [all, done, name = name](const Status& status) {
            std::unique_lock lock(all->mutex);
            if (!status)
                all->failed += fmt::format("{}Failed to signal task: {}, err: {}", all->failed.empty() ? "" : "; ",
                                           name, status.error().message());
            if (--all->open > 0) return;
            lock.unlock();
            done(all->failed.empty() ? Status() : Status(Error(Code::Unknown, all->failed)));
        });
    }
}

Result<std::unique_ptr<ports::ExecSession>> AllocRunner::exec(const std::string& task,
                                                              const sdk::ExecRequest& request) {
    DROVER_CHECK(begun());
    const auto found = tasks_.find(task);
    if (found == tasks_.end()) return make_error(Code::InvalidArgument, "unknown task name {:?}", task);
    return found->second->exec(request);
}

void AllocRunner::stats(const std::string& task, std::function<void(Result<Samples>)> done) {
    if (!begun()) return done(Samples{});
    if (!task.empty() && !tasks_.contains(task))
        return done(make_error(Code::NotFound, "allocation {:?} has no task {:?}", id_, task));
    struct All {
        std::mutex mutex;
        size_t open = 1;
        Samples samples;
    };
    auto all = std::make_shared<All>();
    const auto one_less = [all, done] {
        {
            std::lock_guard lock(all->mutex);
            if (--all->open > 0) return;
        }
        done(std::move(all->samples));
    };
    for (auto& [name, runner] : tasks_) {
        if (!task.empty() && name != task) continue;
        {
            std::lock_guard lock(all->mutex);
            ++all->open;
        }
        runner->stats().sample([all, one_less, name = name](Result<sdk::TaskStats> sample) {
            if (sample) {
                std::lock_guard lock(all->mutex);
                all->samples[name] = std::move(*sample);
            }
            one_less();
        });
    }
    one_less();
}

void AllocRunner::driver_event(const sdk::TaskEvent& event) {
    forward(event.task_name, task_event::Note{events::driver_message(unix_now(), event.message)});
    if (const auto why = event.annotations.find(sdk::kUnreachableAnnotation); why != event.annotations.end())
        forward(event.task_name, task_event::Reachability{event.task_id, why->second});
}

void AllocRunner::check_oom_kills() {
    if (terminal() || detached_) return;
    for (const auto& [name, task] : tasks_) task->stats().check_oom_kills();
}

void AllocRunner::log_disk_full(const std::string& task, const std::string& message) {
    forward(task, task_event::Note{events::disk_exceeded(unix_now(), message)});
}

void AllocRunner::forward(const std::string& task, const TaskInput& event) {
    const auto found = tasks_.find(task);
    using Phase = AllocMachine::Phase;
    if (found == tasks_.end() || machine_.phase() < Phase::Setup || machine_.phase() >= Phase::Removing)
        return;
    found->second->input(event);
}

}  // namespace drover::agent
