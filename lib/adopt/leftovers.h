// SPDX-License-Identifier: Apache-2.0
// Removes what Nomad created for a task. Both functions block, and can be repeated after a crash.
#pragma once
#include "adopt/handle.h"

namespace drover::migrate {

// Kills the task's process and everything in its cgroup. Spares the executor, which knows the exit code.
Status kill_task_processes(const AdoptedTask& task);

// Removes the task's processes, executor, loggers, FIFOs and cgroups. Its chroot and mounts go with the
// allocation directory, because Nomad would not rebuild them if the node went back.
Status remove_leftovers(const AdoptedTask& task);

}  // namespace drover::migrate
