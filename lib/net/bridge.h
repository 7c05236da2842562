// SPDX-License-Identifier: Apache-2.0
// Connects network namespaces to a bridge on the host. All functions block, and any thread of any process may
// call them concurrently for different endpoints.
#pragma once
#include <string>

#include "base/result.h"
#include "net/endpoint.h"

namespace drover::net {

// Checks the bridge's name and subnets.
Status validate(const Bridge& bridge);

// Leases addresses, adds kInterface to the namespace mounted at `netns`, and publishes the ports. Record the
// endpoint's ID first, and call detach() if this fails or is interrupted.
Result<Addresses> attach(const Endpoint& endpoint, const std::string& netns);

// Undoes a complete or partial attach(). Idempotent, and does not need the namespace.
Status detach(const std::string& id);

// Restores the rules, links, sysctls and firewalld zones of all endpoints on the host. Call it periodically.
// Does nothing if there are neither endpoints nor recorded rules of the operator's. If those rules were lost
// and cannot be restored, no port is published, and this and attach() return an error with the remedy.
Status repair_firewall();

// Removes the bridge and its rules, unless it has ports. The last bridge takes all shared state with it.
Status remove_idle_bridge(const std::string& name);

// Detaches the endpoints whose namespaces are gone or about to go, and removes the idle bridges.
Status remove_dead_networks();

}  // namespace drover::net
