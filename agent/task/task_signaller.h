// SPDX-License-Identifier: Apache-2.0
// Delivers signals to a task: those of operators and hooks, the group's `warning` signal, and the kill
// signal.
//
// It decides who receives each: the task's init, its first process, or all its processes. Only drivers that
// were built with the SDK can signal all processes. A warning, and a kill signal to all processes, are stored
// in the task's record after their delivery, so only a crash in between repeats them.
#pragma once
#include <deque>
#include <functional>
#include <string>

#include "agent/task/task_context_builder.h"

namespace drover::agent {

class TaskSignaller {
 public:
    TaskSignaller(ManagedTask& task, const TaskContextBuilder& contexts) : task_(task), contexts_(contexts) {}

    // Passes a signal to the machine, which asks for send(). Calls `done` once the driver has responded.
    // Fails with FailedPrecondition if the task is not running, and with Unavailable while its plugin is
    // down.
    void request(const std::string& signal, const std::string& reason, std::function<void(Status)> done);
    void send(const task_action::SendSignal& action);
    // Signals all the task's processes, and stores `key` under kWarningStateKey once the driver has
    // responded.
    void warn(const std::string& signal, const std::string& reason, const std::string& key);
    // Calls StopTask, and reports StopFailed if that fails.
    void stop(const task_action::StopTask& action);

 private:
    enum class Reach : bool { FirstProcess, AllProcesses };

    void stop_all_processes(Driver& driver, const task_action::StopTask& action);
    void call_stop_task(const task_action::StopTask& action, const std::string& signal);
    // Falls back to the first process if the driver cannot signal all.
    void deliver(const std::string& signal, Reach reach, std::function<void(const Status&)> done);
    bool runs_under_init() const;

    ManagedTask& task_;
    const TaskContextBuilder& contexts_;
    std::deque<std::function<void(Status)>> requests_;  // one for each pending SendSignal, in order
    bool warning_in_flight_ = false;
};

}  // namespace drover::agent
