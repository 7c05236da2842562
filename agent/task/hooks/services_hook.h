// SPDX-License-Identifier: Apache-2.0
// For the hooks that offer services in a task's name.
#pragma once
#include "agent/services/service_set.h"

namespace drover::agent {

class TaskControl;

// Its scripts run in the task, and its check_restart restarts the task.
std::shared_ptr<ServiceSet> services_of_task(TaskControl& task);

}  // namespace drover::agent
