// SPDX-License-Identifier: Apache-2.0
// A socket in a task's secrets/, by which the task reaches the agent. Only the task's user gets to it.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::agent {

// Takes the place of what has that name. The descriptor listens and does not block.
Result<UniqueFd> listen_in(const std::string& secrets, const char* name);

}  // namespace drover::agent
