// SPDX-License-Identifier: Apache-2.0
// Removes an ended instance from its driver. It reports Destroyed only when the driver no longer knows the
// instance, or the TaskReaper has taken it over, so that two copies of a task never run. Otherwise it reports
// DestroyFailed with a cause, and the machine decides whether to retry.
#pragma once
#include <string>

#include "agent/task/managed_task.h"

namespace drover::agent {

class TaskCleanup;
class TaskHooks;
class TaskRecovery;

class TaskDestroyer {
 public:
    TaskDestroyer(ManagedTask& task, TaskHooks& hooks, TaskCleanup& cleanup, TaskRecovery& recovery)
        : task_(task), hooks_(hooks), cleanup_(cleanup), recovery_(recovery) {}

    // Flushes the logs first, so that they are complete when the task is reported dead.
    void destroy(const std::string& task_id);
    void abandon(const task_action::Abandon& action);

 private:
    using Cause = task_event::DestroyFailed::Cause;
    enum class JustRecovered : bool { No, Yes };

    void call_driver(const std::string& task_id, JustRecovered recovered);
    void refused(const Error& error, sdk::Capabilities capabilities);
    void failed(const Error& error, Cause cause);
    void finish();

    ManagedTask& task_;
    TaskHooks& hooks_;
    TaskCleanup& cleanup_;
    TaskRecovery& recovery_;
};

}  // namespace drover::agent
