// SPDX-License-Identifier: Apache-2.0
// Tells the leader that this node's agent is starting again, so that a slow start does not cost the node its
// running tasks.
#pragma once

#include <string>
#include <thread>

#include "ports/cluster_port.h"

namespace drover::agent {

// Does not wait for the response. While no leader responds, the returned thread repeats the notice until it
// is destroyed. Older servers refuse the notice, and so do all after a reboot.
[[nodiscard]] std::jthread send_restart_notice(ports::ClusterPort& cluster, const std::string& client_dir);

}  // namespace drover::agent
