// SPDX-License-Identifier: Apache-2.0
// Watches for a process's exit through a pollable descriptor, and sends signals to it.
#pragma once
#include <sys/types.h>

#include "base/fd.h"
#include "base/result.h"

namespace drover {

// Returns a descriptor that becomes readable when the process exits. The process need not be our child. The
// descriptor is a pidfd or, if a seccomp profile blocks pidfd_open, a pipe that a watcher thread closes.
Result<UniqueFd> watch_process_exit(pid_t pid);

// Sends a signal through the pidfd, which is safe against PID reuse. Falls back to kill(2) if there is no
// usable pidfd. Returns false and sets errno on failure.
bool signal_process(int pidfd, pid_t pid, int number);

}  // namespace drover
