// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_hooks.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/common/failpoint.h"
#include "base/contain.h"
#include "base/log.h"

namespace drover::agent {

std::shared_ptr<HookRunner> make_task_hooks(TaskControl& control, boost::asio::thread_pool& pool,
                                            std::span<const Hook> table) {
    std::vector<HookRunner::Entry> entries;
    for (const Hook& hook : table) {
        auto& entry = entries.emplace_back(HookRunner::Entry{hook.name, nullptr});
        if (hook.make != nullptr) entry.make = [&control, &hook] { return hook.make(control); };
    }
    // Runs the hooks from index `first` onward for as long as they are plain functions. They share one thread
    // pool job, to save thread switches.
    auto run = [&control, &pool, table](size_t first, const HookRunner::Resume& resume) {
        run_on(pool, [context = control.context(), table, first, resume] {
            size_t index = first;
            Status status;
            for (; index < table.size() && table[index].run != nullptr; ++index) {
                failpoint("hook", table[index].name, "before the start");
                status = contain(table[index].name, [&] { return table[index].run(*context); });
                if (!status) break;
            }
            resume(index, std::move(status));
        });
    };
    return std::make_shared<HookRunner>(control.strand(), std::move(entries), std::move(run));
}

void TaskHooks::create_runner() {
    runner_ = make_task_hooks(task_, task_.deps().pool, task_.deps().hooks);
}

// ---- starting

void TaskHooks::prestart(sdk::Capabilities capabilities, HookRunner::Done done) {
    context_ = std::make_shared<TaskContext>(contexts_.initial(std::move(capabilities)));
    if (!runner_) create_runner();
    need_stop_ = true;
    runner_->prestart(std::move(done));
    if (task_.stop_request().kills()) runner_->cancel();  // the kill arrived before the hooks ran
}

std::optional<HookRunner::Progress> TaskHooks::progress() const {
    return runner_ ? runner_->progress() : std::nullopt;
}

void TaskHooks::drop_unused_context() {
    if (!runner_->any()) context_.reset();
}

void TaskHooks::restore_context(const std::shared_ptr<TaskContext>& context) {
    if (!runner_ || runner_->any()) context_ = context;
}

// ---- notifying

TaskHooks::LifecycleState TaskHooks::lifecycle_state() const {
    const auto phase = task_.phase();
    const bool stop_pending = phase == client::RUNNING && task_.stop_request().stops_instance();
    return {phase, task_.machine().attached(), stop_pending || phase == client::STOPPING};
}

void TaskHooks::notify(const LifecycleState& before) {
    const LifecycleState now = lifecycle_state();
    if (now.phase == client::SETUP && task_.stop_request().kills() && runner_) runner_->cancel();
    // The task has just started, or has just been recovered.
    const bool was_running = before.phase == client::RUNNING && before.attached;
    if (now.phase == client::RUNNING && now.attached && !was_running) notify_running();
    if (!runner_) return;
    if (now.stopping && !before.stopping) runner_->before_kill();
    if (now.phase == before.phase) return;
    if (now.phase == client::EXITED) runner_->exited();
    if (now.phase == client::DEAD) stop([](const Status&) {});
}

// Calls running() on the hooks. Also applies an in-place update that arrived while the task was being set up
// or recovered.
void TaskHooks::notify_running() {
    if (!runner_) create_runner();
    if (!context_) return begin_for_services();
    const bool outdated = context_->alloc != task_.alloc();
    if (outdated) update_context();
    runner_->refresh();
    runner_->running();
    if (outdated) runner_->updated();
    drop_unused_context();
}

void TaskHooks::update() {
    const LifecycleState now = lifecycle_state();
    // Postpone the update during setup. Updating copies the context, and the copy would miss the mounts and
    // variables that setup hooks are adding on other threads.
    if (!runner_ || now.phase == client::SETUP) return;
    if (!context_) return begin_for_services();
    // The services hook does not exist yet. It registers the service, so the task must be able to serve.
    const bool first_service = context_->task->services().empty() && !task_.task().services().empty();
    const bool can_serve = now.phase == client::RUNNING && now.attached && !now.stopping;
    if (first_service && can_serve) return notify_running();
    update_context();
    runner_->updated();
}

void TaskHooks::update_context() {
    // Change a copy, because another thread may be reading the current context.
    auto context = std::make_shared<TaskContext>(*context_);
    context->alloc = task_.alloc();
    context->group = &task_.group();
    context->task = &task_.task();
    context_ = std::move(context);
}

// Creates the hooks of a running task that has none yet. This is needed when an in-place update gives the
// task its first service.
void TaskHooks::begin_for_services() {
    const auto driver = task_.driver();
    if (task_.task().services().empty() || !driver) return;
    (*driver)->capabilities(task_.on_strand([this](Result<sdk::Capabilities> capabilities) {
        const bool still_running = task_.phase() == client::RUNNING && task_.machine().attached();
        if (!capabilities || context_ || !still_running) return;
        context_ = contexts_.rebuild(std::move(*capabilities));
        notify_running();
    }));
}

void TaskHooks::check(std::function<void()> done) {
    if (!runner_) return done();
    runner_->check([done = std::move(done)](size_t, const Status&) { done(); });
}

// ---- stopping

void TaskHooks::stop(LifecycleHook::Done done) {
    if (!need_stop_) return done({});
    stop_waiting_.push_back(std::move(done));
    if (stop_waiting_.size() > 1) return;  // a stop is already in progress
    if (runner_) return stop_existing();
    // The hooks ran before the agent restarted, so their objects no longer exist. Recreate them so that they
    // can clean up.
    auto recreate = task_.on_strand([this](Result<sdk::Capabilities> capabilities) {
        context_ = contexts_.rebuild(capabilities ? std::move(*capabilities) : sdk::Capabilities{});
        create_runner();
        stop_existing();
    });
    const auto driver = task_.driver();
    if (!driver) return recreate(driver.error());
    (*driver)->capabilities(recreate);
}

void TaskHooks::stop_existing() {
    // Create any hooks that do not exist yet, so that they can clean up too. The task's last start may have
    // ended before reaching a hook that an earlier start ran.
    runner_->make();
    runner_->stop([this](size_t row, const Status& stopped) {
        if (!stopped)
            log::warn(kTaskLog, "cannot stop a hook",
                      {{"alloc_id", task_.alloc()->id()},
                       {"task", task_.name()},
                       {"hook", task_.deps().hooks[row].name},
                       {"error", stopped.error().message()}});
        // The hooks must be stopped again later if stopping failed or the task was restarted meanwhile.
        need_stop_ = !stopped || !task_.machine().dead();
        for (const auto& done : std::exchange(stop_waiting_, {})) done(stopped);
    });
}

}  // namespace drover::agent
