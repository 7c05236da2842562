// SPDX-License-Identifier: Apache-2.0
// Delivers a pending change to a running task, at least once. For the token, identity and template hooks.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/integrations/common/task_store.h"

namespace drover::agent {

class LifecycleHook;
class TaskControl;

TaskStore task_store(TaskControl& control);

struct TaskChange {
    std::map<std::string, int64_t> pending;  // keys and times in the TaskStore
    std::string mode;                        // change_mode
    std::string signal;
    std::string reason;          // for the restart event
    std::string signal_failure;  // the start of the event for a signal that cannot be sent
};

// A restart stays pending until the hook's next prestart acknowledges it. So does any change while the task
// or its driver is not running: `hook` repeats the call in running().
void notify_task(TaskControl& control, std::weak_ptr<LifecycleHook> hook, const TaskChange& change);

}  // namespace drover::agent
