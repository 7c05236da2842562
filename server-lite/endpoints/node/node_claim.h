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

// Checks a registration for a known node. A different instance at another address is a copy, or the same
// machine after a move; only the registered agent's heartbeats tell which. Aborted: not known yet.
// AlreadyExists: both agents are running.
Status check_node_claim(const model::Node& registered, const cluster::NodeRegisterRequest& request,
                        const Heartbeats::Contact& contact);

// NotFound, which makes the caller register again, if another instance has registered since.
Status check_node_instance(const model::Node& registered, const std::string& instance_id);

}  // namespace drover::server
