// SPDX-License-Identifier: Apache-2.0
// Hearing of the end of a process by polling a descriptor, and signals to it, for agent and plugins.
#pragma once
#include <sys/types.h>

#include "base/fd.h"
#include "base/result.h"

namespace drover {

// Readable once the process has ended, whoever started it. It is the process's pidfd; where a container's
// profile refuses pidfd_open, the end of a pipe that a thread holds until then.
Result<UniqueFd> watch_process_exit(pid_t pid);

// By that descriptor or any pidfd, which never mean another process that got the number meanwhile; by the
// number where this is refused, or there is none. False with errno.
bool signal_process(int pidfd, pid_t pid, int number);

}  // namespace drover
