// SPDX-License-Identifier: Apache-2.0
// Creates Unix sockets in a task's secrets/ directory, through which the task's user reaches the agent.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::agent {

// Returns a non-blocking listening socket. Replaces any existing file called `name`.
Result<UniqueFd> listen_in(const std::string& secrets, const char* name);

}  // namespace drover::agent
