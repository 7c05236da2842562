// SPDX-License-Identifier: Apache-2.0
// The agent's side of drover-tasks.service, the systemd unit that holds the tasks and stops them at a
// shutdown.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::daemon {

// Returns a path in the unit's delegated cgroup if the unit is active on cgroup v2, and otherwise "drover".
std::string default_cgroup_parent();

// Returns true if a client has run since the boot, and has not stopped its tasks.
bool may_have_tasks(const agentconfig::AgentConfig& config);

// Prepares an agent that runs under systemd. Waits for the mounts that its directories are on, requests
// those of its host volumes, orders the unit's stop before theirs, and records what a purge must remove.
// Returns warnings for the log.
Result<std::vector<std::string>> prepare_under_systemd(const agentconfig::AgentConfig& config);

}  // namespace drover::daemon
