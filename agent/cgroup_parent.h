// SPDX-License-Identifier: Apache-2.0
// Probes and removes the client's parent cgroup.
#pragma once
#include "proto/agent/config.pb.h"

namespace drover::agent {

// Creates `cgroup_parent`, or clears the setting if that is not allowed. Drivers then report that they lack
// it.
void prepare_cgroup_parent(agentconfig::Client& client);
// Removes the cgroup once its processes have exited. Logs a failure.
void remove_cgroup_parent(const agentconfig::Client& client);
// Ends the log relays of tasks that were adopted from Nomad. Call it only when the tasks have stopped.
void kill_log_relays(const agentconfig::Client& client);

}  // namespace drover::agent
