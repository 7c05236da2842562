// SPDX-License-Identifier: Apache-2.0
// What an agent does before it leaves for good (client.drain_on_shutdown): its node's allocations move to others.
// Called by agent_process.cpp while everything still runs.
#pragma once
#include <functional>
#include <string>

#include "base/result.h"

namespace drover::agentconfig {
class DrainOnShutdown;
}
namespace drover::ports {
class ClusterPort;
}

namespace drover::daemon {

// Drains the node, which proves itself by its secret, and returns when nothing runs on it any more, looking
// once a second; `interrupted_within` is how it waits (ns), and true when somebody cannot wait any longer.
// It also waits until replacements have fetched the node's migrating disks.
// After an error the node may still be draining.
Status drain_node(ports::ClusterPort& cluster, const std::string& node_id, const std::string& secret,
                  const agentconfig::DrainOnShutdown& how,
                  const std::function<bool(int64_t)>& interrupted_within);

}  // namespace drover::daemon
