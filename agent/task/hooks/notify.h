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
    std::map<std::string, int64_t> pending;  // the TaskStore changes to acknowledge, with their times
    std::string mode;                        // change_mode
    std::string signal;
    std::string reason;          // for the restart event
    std::string signal_failure;  // prefix of the event message if the signal fails
};

// Restarts or signals the task according to `change.mode`. The change stays pending in `store` until it is
// delivered; for a restart, the hook's next prestart() must acknowledge it. Nothing is delivered while the
// task or its driver is down, so `hook` must repeat the call in running().
void notify_task(TaskControl& control, const TaskStore& store, std::weak_ptr<LifecycleHook> hook,
                 const TaskChange& change);

}  // namespace drover::agent
