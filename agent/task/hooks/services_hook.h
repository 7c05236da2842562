// SPDX-License-Identifier: Apache-2.0
// Shared by the hooks that register services on behalf of a task.
#pragma once
#include "agent/services/service_set.h"

namespace drover::agent {

class TaskControl;

// Returns a service set whose script checks run in the task, and whose check_restart restarts it.
std::shared_ptr<ServiceSet> services_of_task(TaskControl& task);

}  // namespace drover::agent
