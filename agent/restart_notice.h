// SPDX-License-Identifier: Apache-2.0
// Tells the leader that this node's agent is starting again, so that a slow start does not cost the node its
// running tasks.
#pragma once

#include <string>

#include "ports/cluster_port.h"

namespace drover::agent {

// Does not wait for the response. Older servers refuse the notice, and so do all after a reboot.
void send_restart_notice(ports::ClusterPort& cluster, const std::string& client_dir);

}  // namespace drover::agent
