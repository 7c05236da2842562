// SPDX-License-Identifier: Apache-2.0
// Probes and removes the client's parent cgroup.
#pragma once
#include "proto/agent/config.pb.h"

namespace drover::agent {

// Clears `cgroup_parent` if no cgroup can be created in it. Drivers that need cgroups then report that.
void give_up_refused_cgroups(agentconfig::Client& client);
// Removes the cgroup once its processes have exited. Logs a failure.
void remove_cgroup_parent(const agentconfig::Client& client);

}  // namespace drover::agent
