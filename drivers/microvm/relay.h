// SPDX-License-Identifier: Apache-2.0
// The relay: the process that the shim supervises in place of a VM's task. It starts the hypervisor, holds
// the guest's channel, writes the task's output to its own stdout and stderr, forwards signals, and exits
// with the task's exit code. It needs neither the plugin nor the agent, which reach it through its control
// socket.
#pragma once
#include <string>

#include "drover/types.h"

namespace drover::microvm {

// Returns the relay's exit code.
int run_relay(const std::string& launch_file);

// Links this process's executable into `dir` under the relay's name, and returns the link's path. The link
// is valid while this process lives, even if the executable is replaced.
Result<std::string> link_relay(const std::string& dir);

}  // namespace drover::microvm
