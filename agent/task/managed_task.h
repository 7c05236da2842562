// SPDX-License-Identifier: Apache-2.0
// One task as the parts of its TaskRunner see it: its allocation, its state machine and its driver.
//
// A part reads the machine, and changes it only through input(). The parts are members of the runner and live
// on its strand. A callback may therefore capture a part's `this` if on_strand() or on_expiry() wraps it:
// they keep the runner alive during the call, and drop the call once the runner is detached or destroyed.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "agent/common/strand.h"
#include "agent/task/task_deps.h"
#include "agent/task/task_machine.h"

namespace drover::agent {

// Returns the current time and fresh random bits.
TaskMachine::Tick current_tick();

class ManagedTask : public TaskControl, public std::enable_shared_from_this<ManagedTask> {
 public:
    // Steps the machine, and performs its actions. Any part may be reentered before this returns.
    virtual void input(const TaskInput& event) = 0;

    // Returns a callback for any thread, which posts `f` to the strand.
    template <class F>
    auto on_strand(F f) {
        return callback_on(strand_, weak_from_this(),
                           [f = std::move(f)](ManagedTask& self, auto&&... arguments) mutable {
                               if (!self.detached_) f(std::forward<decltype(arguments)>(arguments)...);
                           });
    }
    // Returns a handler for a timer on the strand, which calls `f` unless the wait was cancelled.
    std::function<void(const boost::system::error_code&)> on_expiry(std::function<void()> f);

    const TaskDeps& deps() const { return deps_; }
    const std::string& name() const { return name_; }
    // An in-place update replaces these three, so a reference is valid only until the next one.
    const std::shared_ptr<const model::Allocation>& alloc() const { return alloc_; }
    const model::TaskGroup& group() const { return *group_; }
    const model::Task& task() const { return *task_; }
    const TaskMachine& machine() const { return *machine_; }
    client::TaskPhase phase() const { return record().phase(); }
    // Fails if the driver is not installed. Its plugin may be down even if this succeeds.
    Result<std::shared_ptr<Driver>> driver() const { return deps_.driver(task_->driver()); }
    // Fails with Unavailable while the driver's plugin does not hold the task.
    Status check_attached() const;

    Strand strand() const final { return strand_; }
    const client::TaskRecord& record() const final { return machine_->record(); }
    StopRequest stop_request() const final { return machine_->stop_request(); }
    void emit_event(model::TaskEvent event) final { input(task_event::Note{std::move(event)}); }
    void await_node(const std::string& reason) final { input(task_event::AwaitsNode{reason}); }
    void add_usage(const model::RunUsage& more) final { input(task_event::Used{more}); }
    void fail(model::TaskEvent why) final;
    std::string hook_state(const std::string& hook) const final;
    void set_hook_state(const std::string& hook, const std::string& what) final;

 protected:
    ManagedTask(const TaskDeps& deps, Strand strand, std::shared_ptr<const model::Allocation> alloc,
                std::string name);
    void set_alloc(std::shared_ptr<const model::Allocation> alloc);

    std::unique_ptr<TaskMachine> machine_;  // null until the runner has begun
    bool detached_ = false;

 private:
    const TaskDeps& deps_;
    Strand strand_;
    std::string name_;
    std::shared_ptr<const model::Allocation> alloc_;
    const model::TaskGroup* group_ = nullptr;  // inside alloc_
    const model::Task* task_ = nullptr;
};

}  // namespace drover::agent
