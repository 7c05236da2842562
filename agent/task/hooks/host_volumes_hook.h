// SPDX-License-Identifier: Apache-2.0
// Delays a task's start until a fresh probe finds each of its host volumes available, and then prepares them.
// On autofs and network file systems, the directories that the start needs must be reachable too.
#pragma once
#include "agent/task/hooks/hook.h"

namespace drover::agent {

class VolumeMonitor;

// Returns null if the task mounts no volume, or `monitor` is null. Runs after volumes_hook().
std::shared_ptr<LifecycleHook> make_host_volumes_hook(TaskControl& control, VolumeMonitor* monitor);

}  // namespace drover::agent
