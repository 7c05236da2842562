// SPDX-License-Identifier: Apache-2.0
// Collects and describes the exit status of a plugin process. As in shells, 128 + N stands for signal N.
#pragma once
#include <sys/types.h>

#include <optional>
#include <string>

namespace drover::sdk::testing {

// Waits for a child process and returns its exit status.
int reap(pid_t pid);
// Kills and reaps a child process. Returns its exit status only if it was already exiting.
std::optional<int> kill_and_reap(pid_t pid);

bool is_signal_status(int status);
// Returns a phrase such as "exited with status 2" or "was killed by SIGSEGV".
std::string describe_exit_status(int status);

}  // namespace drover::sdk::testing
