// SPDX-License-Identifier: Apache-2.0
// Identifies, calls and kills the processes that Nomad left running. A reused PID is never mistaken for one
// of them. All functions block.
#pragma once
#include "adopt/handle.h"
#include "base/fd.h"

namespace drover::migrate {

// Returns the identity of the process that has this PID now, or an empty one.
ProcessRef identify_process(pid_t pid);

// Returns true until the process has been reaped.
bool process_exists(const ProcessRef& process);
bool process_runs(const ProcessRef& process);

// Returns a pidfd, or NotFound if the process has been reaped.
Result<UniqueFd> open_process(const ProcessRef& process);

// Sends an empty gRPC request to the process's socket. `response` may be null.
Status call_process(const ProcessRef& process, const char* method, google::protobuf::MessageLite* response);

// Kills the process, waits for its exit and removes its socket. Succeeds if it is already gone.
Status kill_process(const ProcessRef& process);

// Returns the path of drover-adopt. `prefix` leads from this executable's directory to the installation.
Result<std::string> adopt_helper_path(std::string_view prefix);

}  // namespace drover::migrate
