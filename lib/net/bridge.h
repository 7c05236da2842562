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

// Reinstalls the rules of all endpoints on the host if the firewall has been flushed. Call it periodically.
// Does nothing if there are no endpoints.
Status repair_firewall();

}  // namespace drover::net
