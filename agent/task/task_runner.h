// SPDX-License-Identifier: Apache-2.0
// Runs one task: feeds events to its TaskMachine, and performs the machine's actions in order. An action that
// follows a Persist waits until the record is on disk; task_machine.h says how a new agent continues from it.
// The runner lives on its allocation's strand, where every member must be called.
//
// It stores the record and runs the machine's timer itself, and hands every other action to one part:
//
//   RunSetup, StartTask, StopStart   TaskStarter
//   WaitTask, AwaitDriver            DriverWatch
//   RecoverTask                      TaskRecovery, which describes the relaunch of a driver
//   StopTask, SendSignal             TaskSignaller
//   Destroy, Abandon                 TaskDestroyer
//
// TaskHooks, TaskCores and TaskCleanup follow the machine's state after each step.
#pragma once
#include <deque>
#include <functional>
#include <memory>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/task/driver_watch.h"
#include "agent/task/managed_task.h"
#include "agent/task/task_cleanup.h"
#include "agent/task/task_context_builder.h"
#include "agent/task/task_cores.h"
#include "agent/task/task_destroyer.h"
#include "agent/task/task_hooks.h"
#include "agent/task/task_recovery.h"
#include "agent/task/task_signaller.h"
#include "agent/task/task_starter.h"
#include "agent/task/task_stats.h"

namespace drover::agent {

class TaskRunner final : public ManagedTask {
 public:
    // `alloc` has its job and this task. `changed` is called on the strand whenever the task's reported state
    // has changed.
    TaskRunner(const TaskDeps& deps, Strand strand, std::shared_ptr<const model::Allocation> alloc,
               std::string name, std::function<void()> changed, StartCheck start_check);

    // One of these four creates the machine, which then waits for the event Restarted.
    void begin_fresh(const std::string& boot_id);  // of the machine when the allocation arrived
    void begin_loaded(client::TaskRecord record);
    // Recovers a task whose directory exists, but whose record was lost with the state file.
    void begin_adopted(const std::string& task_id);
    // Restores a task that ended before the state file was lost. It does not run again.
    void begin_ended(const model::TaskState& state);

    // Sets the network for the next start. Without one, the task uses the host's.
    void set_network(std::optional<sdk::NetworkIsolation> network) {
        contexts_.set_network(std::move(network));
    }
    // `deadline` returns the Unix time at which the allocation's time limit ends, or 0.
    void set_deadline_source(std::function<int64_t()> deadline) { deadline_ = std::move(deadline); }
    // `restart` gets the restarts that hooks request, so that the group's shutdown_delay applies to them.
    void set_restart_handler(std::function<void(const std::string& reason)> restart) {
        restart_ = std::move(restart);
    }

    void input(const TaskInput& event) override;
    void update(std::shared_ptr<const model::Allocation> alloc);  // in place; also before begin_*()
    // Ends open calls and timers, and ignores all later events. The task keeps running.
    void detach();

    TaskHooks& hooks() { return hooks_; }
    TaskSignaller& signaller() { return signaller_; }
    TaskStatsReader& stats() { return stats_; }
    // Returns true if an instance was ever started, so that there may be logs. False before begin_*().
    bool started() const { return machine_ && record().state().started_at() != 0; }
    // Reports whether log collection is disabled, by the job or by the driver.
    void ask_logs_disabled(std::function<void(bool)> done) const;

    const std::shared_ptr<TaskContext>& context() const override { return hooks_.context(); }
    int64_t deadline() const override { return deadline_ ? deadline_() : 0; }
    void health_changed() override { changed_(); }
    void restart(const std::string& reason, bool counts) override;
    void signal(const std::string& signal, const std::string& reason,
                std::function<void(Status)> done) override {
        signaller_.request(signal, reason, std::move(done));
    }
    // Fails with FailedPrecondition if the task is not running.
    Result<std::unique_ptr<ports::ExecSession>> exec(const sdk::ExecRequest& request) override;

 private:
    TaskSpec spec() const;
    void log_events();
    void update_reaper();
    void perform_actions();
    void perform(const task_action::Persist& action);
    void perform(const task_action::ArmTimer& action);
    void perform(const task_action::Report&) { changed_(); }
    void perform(const task_action::RunSetup&) { starter_.set_up(); }
    void perform(const task_action::StartTask& action) { starter_.start(action.task_id); }
    void perform(const task_action::StopStart& action) { starter_.cancel(action); }
    void perform(const task_action::WaitTask& action) { watch_.await_exit(action.task_id); }
    void perform(const task_action::AwaitDriver&) { watch_.await_driver(); }
    void perform(const task_action::RecoverTask& action) { recovery_.recover(action.task_id); }
    void perform(const task_action::StopTask& action) { signaller_.stop(action); }
    void perform(const task_action::SendSignal& action) { signaller_.send(action); }
    void perform(const task_action::Destroy& action);
    void perform(const task_action::Abandon& action) { destroyer_.abandon(action); }

    std::function<void()> changed_;
    std::function<int64_t()> deadline_;
    std::function<void(const std::string&)> restart_;

    std::deque<TaskAction> actions_;
    bool storing_ = false;
    int64_t logged_until_ns_ = 0;  // events up to here are in the agent's log
    boost::asio::steady_timer timer_{strand()};
    uint64_t timer_serial_ = 0;

    // Destroyed in reverse: the driver's calls end first, and the dynamic user outlives the hooks. A part may
    // refer to a later one, so no constructor or destructor may call another part.
    TaskContextBuilder contexts_{*this};
    TaskHooks hooks_{*this, contexts_};
    TaskCleanup cleanup_{*this};
    TaskStarter starter_;
    TaskCores cores_{*this};
    DriverWatch watch_{*this, stats_};
    TaskRecovery recovery_{*this, contexts_, hooks_, cleanup_, watch_};
    TaskDestroyer destroyer_{*this, hooks_, cleanup_, recovery_};
    TaskSignaller signaller_{*this, contexts_};
    TaskStatsReader stats_{*this};
};

}  // namespace drover::agent
