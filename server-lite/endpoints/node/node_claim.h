// SPDX-License-Identifier: Apache-2.0
// Compares a registration with the stored node. Of two agents that use the same node ID, only one is accepted
// at a time (see lib/model/node_instance.h). These checks have no side effects.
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

// Checks a registration for a node ID that is already registered. If it comes from a different agent instance
// at another address, either the data directory was copied or the machine has moved. To tell which, this
// looks at the registered agent's heartbeats: it fails with AlreadyExists if they continue, and with Aborted
// if it is too early to know.
Status check_node_claim(const model::Node& registered, const cluster::NodeRegisterRequest& request,
                        const Heartbeats::Contact& contact);

// Fails with NotFound if another agent instance has since registered as this node. That error makes the
// caller register again.
Status check_node_instance(const model::Node& registered, const std::string& instance_id);

// Returns true if two registrations of a node differ in something that the scheduler reads.
bool placement_differs(const model::Node& a, const model::Node& b);

}  // namespace drover::server
