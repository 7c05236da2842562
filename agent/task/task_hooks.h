// SPDX-License-Identifier: Apache-2.0
// Runs one task's hooks before each start, and notifies them of the state machine's transitions.
//
// Hooks that have run, in this agent or an earlier one, must be stopped once the task is dead. After an agent
// restart they are therefore created again, with a rebuilt context. The context of a running task is kept
// only while a lifecycle hook exists, to save memory.
#pragma once
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "agent/common/hook_runner.h"
#include "agent/task/task_context_builder.h"

namespace drover::agent {

// Creates the runner for the hooks in `table`. All three arguments must outlive it. Hooks that are plain
// functions run on `pool`.
std::shared_ptr<HookRunner> make_task_hooks(TaskControl& control, boost::asio::thread_pool& pool,
                                            std::span<const Hook> table);

class TaskHooks {
 public:
    // The part of the machine's state that hooks are notified of.
    struct LifecycleState {
        client::TaskPhase phase;
        bool attached;
        bool stopping;  // a stop was requested for the running task, whose driver may be down
    };

    TaskHooks(ManagedTask& task, const TaskContextBuilder& contexts) : task_(task), contexts_(contexts) {}

    // Runs all hooks with a new context. A kill cancels them.
    void prestart(sdk::Capabilities capabilities, HookRunner::Done done);
    // Returns the hook that prestart() is running, if any.
    std::optional<HookRunner::Progress> progress() const;
    const std::shared_ptr<TaskContext>& context() const { return context_; }
    void drop_unused_context();
    // Takes the rebuilt context of a task that is being recovered, unless no hook needs it.
    void restore_context(const std::shared_ptr<TaskContext>& context);

    LifecycleState lifecycle_state() const;
    // Notifies the hooks of the transition since `before`.
    void notify(const LifecycleState& before);
    // Notifies the hooks of an in-place update of the allocation.
    void update();
    // Lets the hooks look for the cause of a failure, and then calls `done`.
    void check(std::function<void()> done);

    // Notes that an earlier agent ran hooks, which stop() must clean up.
    void mark_begun() { need_stop_ = true; }
    // Stops the hooks of a dead task. Their resources may remain until this has succeeded.
    void stop(LifecycleHook::Done done);
    void detach() { runner_.reset(); }

 private:
    void create_runner();
    void notify_running();
    void update_context();
    void begin_for_services();
    void stop_existing();

    ManagedTask& task_;
    const TaskContextBuilder& contexts_;
    std::shared_ptr<HookRunner> runner_;  // from the first start or recovery on
    std::shared_ptr<TaskContext> context_;
    bool need_stop_ = false;
    std::vector<LifecycleHook::Done> stop_waiting_;
};

}  // namespace drover::agent
