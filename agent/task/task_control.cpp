// SPDX-License-Identifier: Apache-2.0
// Connects TaskRunner to its lifecycle hooks: notifies them, and implements TaskControl.
#include "agent/task/events.h"
#include "agent/task/task_runner.h"
#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {

TaskRunner::LifecycleState TaskRunner::lifecycle_state() const {
    const auto& record = machine_->record();
    const bool stop_requested = record.phase() == client::RUNNING && stop_request().stops_instance();
    return {record.phase(), machine_->attached(), stop_requested || record.phase() == client::STOPPING};
}

// Notifies the hooks of the state machine's transition since `before`.
void TaskRunner::notify_hooks(const LifecycleState& before) {
    const LifecycleState now = lifecycle_state();
    if (now.phase == client::SETUP && stop_request().kills() && hooks_) hooks_->cancel();
    if (now.phase == client::RUNNING && now.attached && (before.phase != now.phase || !before.attached))
        notify_hooks_running();
    if (!hooks_) return;
    if (now.ends && !before.ends) hooks_->before_kill();
    if (now.phase == before.phase) return;
    if (now.phase == client::EXITED) hooks_->exited();
    if (now.phase == client::DEAD) stop_hooks([](const Status&) {});
}

void TaskRunner::stop_hooks(LifecycleHook::Done done) {
    if (!hooks_left_) return done({});
    stop_waiting_.push_back(std::move(done));
    if (stop_waiting_.size() > 1) return;  // a stop is already in progress
    if (hooks_) return stop_existing_hooks();
    // The hooks ran before the agent restarted, so their objects no longer exist. Recreate them so that they
    // can clean up.
    auto make = on_strand([](TaskRunner& self, Result<sdk::Capabilities> capabilities) {
        self.hook_context_ =
            self.context_of_running(capabilities ? std::move(*capabilities) : sdk::Capabilities{});
        self.hooks_ = make_task_hooks(self, self.deps_.pool, self.deps_.hooks);
        self.stop_existing_hooks();
    });
    const auto found = driver();
    if (!found) return make(found.error());
    (*found)->capabilities(make);
}

void TaskRunner::stop_existing_hooks() {
    // Create any hooks that do not exist yet, so that they can clean up too. The task's last start may have
    // ended before reaching a hook that an earlier start ran.
    hooks_->make();
    hooks_->stop([this](size_t row, const Status& stopped) {
        if (!stopped)
            log::warn(kTaskLog, "cannot stop a hook",
                      {{"alloc_id", alloc_->id()},
                       {"task", name_},
                       {"hook", deps_.hooks[row].name},
                       {"error", stopped.error().message()}});
        // The hooks must be stopped again later if stopping failed or the task was restarted meanwhile.
        hooks_left_ = !stopped || !machine_->dead();
        for (const auto& done : std::exchange(stop_waiting_, {})) done(stopped);
    });
}

// Calls running() on the hooks. Also applies an in-place update that arrived while the task was being set up
// or recovered.
void TaskRunner::notify_hooks_running() {
    if (!hooks_) hooks_ = make_task_hooks(*this, deps_.pool, deps_.hooks);
    if (!hook_context_) return begin_hooks();
    const bool outdated = hook_context_->alloc != alloc_;
    if (outdated) update_hook_context();
    hooks_->refresh();
    hooks_->running();
    if (outdated) hooks_->updated();
    if (!hooks_->any()) hook_context_.reset();
}

void TaskRunner::update_hooks() {
    const LifecycleState now = lifecycle_state();
    // Postpone the update during setup. Updating copies the context, and the copy would miss the mounts and
    // variables that setup hooks are adding on other threads.
    if (!hooks_ || now.phase == client::SETUP) return;
    if (!hook_context_) return begin_hooks();
    const bool first_service = hook_context_->task->services().empty() && !task_->services().empty();
    if (first_service && now.phase == client::RUNNING && now.attached && !now.ends)
        return notify_hooks_running();
    update_hook_context();
    hooks_->updated();
}

void TaskRunner::update_hook_context() {
    // Change a copy, because another thread may be reading the current context.
    auto context = std::make_shared<TaskContext>(*hook_context_);
    context->alloc = alloc_;
    context->group = group_;
    context->task = task_;
    hook_context_ = std::move(context);
}

// Creates the hooks of a running task that has none yet. This is needed when an in-place update gives the
// task its first service.
void TaskRunner::begin_hooks() {
    const auto found = driver();
    if (task_->services().empty() || !found) return;
    (*found)->capabilities(on_strand([](TaskRunner& self, Result<sdk::Capabilities> capabilities) {
        const auto& machine = *self.machine_;
        if (!capabilities || self.hook_context_ || machine.record().phase() != client::RUNNING ||
            !machine.attached())
            return;
        self.hook_context_ = self.context_of_running(std::move(*capabilities));
        self.notify_hooks_running();
    }));
}

void TaskRunner::emit_event(model::TaskEvent event) {
    input(task_event::Note{std::move(event)});
}

void TaskRunner::restart(const std::string& reason, bool counts) {
    if (machine_->record().phase() != client::RUNNING) return;
    if (restart_ && !counts) return restart_(reason);
    input(task_event::Restart{reason, false, counts});
}

void TaskRunner::fail(model::TaskEvent why) {
    why.set_fails_task(true);
    input(task_event::Kill{{std::move(why)}});
}

std::string TaskRunner::hook_state(const std::string& hook) const {
    const auto found = machine_->record().hooks().find(hook);
    return found == machine_->record().hooks().end() ? std::string() : found->second;
}

void TaskRunner::set_hook_state(const std::string& hook, const std::string& what) {
    input(task_event::Remember{hook, what});
}

}  // namespace drover::agent
