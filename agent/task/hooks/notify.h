// SPDX-License-Identifier: Apache-2.0
// Applies a change_mode to a running task, at least once per change. Used by the token, identity and template
// hooks.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/integrations/common/task_store.h"

namespace drover::agent {

class LifecycleHook;
class TaskControl;

TaskStore task_store(TaskControl& control, const std::shared_ptr<Tokens>& tokens);

struct TaskChange {
    // The changes to mark as delivered in the TaskStore: the key of each and the time at which it occurred.
    std::map<std::string, int64_t> pending;
    std::string mode;  // change_mode
    std::string signal;
    std::string reason;          // for the event of the restart or signal
    std::string signal_failure;  // prefix of the event message if the signal fails
};

// Restarts or signals the task, according to `change.mode`.
//
// The change stays marked as pending in `store` until it is delivered. After a task restart, the hook must
// clear that mark in its next prestart(). While the task or its driver is down, nothing is delivered, so
// the hook must call this function again from running().
void notify_task(TaskControl& control, const TaskStore& store, std::weak_ptr<LifecycleHook> hook,
                 const TaskChange& change);

}  // namespace drover::agent
