// SPDX-License-Identifier: Apache-2.0
// Allows one agent at a time to act as a node (lib/model/node_instance.h). Pure.
#pragma once
#include <string>

#include "base/result.h"
#include "server-lite/leader/heartbeats.h"

namespace drover::cluster {
class NodeRegisterRequest;
}
namespace drover::model {
class Node;
}

namespace drover::server {

// Checks a registration for a node ID that is already registered. A different agent instance at another
// address either runs on a copy of the data directory, or is the same machine after a move. Fails with
// AlreadyExists if the registered agent still sends heartbeats, and with Aborted while that is not yet known.
Status check_node_claim(const model::Node& registered, const cluster::NodeRegisterRequest& request,
                        const Heartbeats::Contact& contact);

// Fails with NotFound if another agent instance has since registered as this node. That error makes the
// caller register again.
Status check_node_instance(const model::Node& registered, const std::string& instance_id);

}  // namespace drover::server
