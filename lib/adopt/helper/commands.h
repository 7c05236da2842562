// SPDX-License-Identifier: Apache-2.0
// The commands of drover-adopt, a small static program that serves adopted tasks. Each returns an exit code.
#pragma once

namespace drover::migrate {

// `enter PID START_TICKS "UID GID GROUP..." WORK_DIR CGROUP_FILE... -- COMMAND...` runs a command inside a
// task. The command's environment is this process's, without the first character of each entry.
int enter_task(char** args);

// `relay` guards a task's output. Descriptor 3 is logmon's /proc/PID/fd. It is followed by up to two pairs:
// Nomad's FIFO, open for reading, and logd's FIFO, open for writing.
int relay_logs();

}  // namespace drover::migrate
