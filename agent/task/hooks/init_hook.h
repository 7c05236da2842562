// SPDX-License-Identifier: Apache-2.0
// The hooks of a task with an `init` block. Both factories return null for other tasks.
#pragma once
#include "agent/task/hooks/factories.h"

namespace drover::model {
class DeviceGroupStats;
}

namespace drover::agent {

// Fetches the private environment, installs drover-init, and tells it why the task is stopped.
std::shared_ptr<LifecycleHook> make_init_hook(TaskControl& control, const CredentialDeps& deps,
                                              const std::string& libexec_dir);

// Returns the latest statistics of the node's devices, without blocking.
using DeviceStatsSource = std::function<std::vector<model::DeviceGroupStats>()>;
// Puts the init's measurements and the use of the task's GPUs into its state.
std::shared_ptr<LifecycleHook> make_usage_hook(TaskControl& control, const DeviceStatsSource& devices);

}  // namespace drover::agent
