// SPDX-License-Identifier: Apache-2.0
// Separates tenants, each of which has a bridge of its own. Their firewall rules are in firewall.cpp.
#pragma once
#include "net/host_state.h"

namespace drover::net {

// Gives `wanted` the name and subnet of its tenant's bridge, or of one that no endpoint uses.
Result<Bridge> assign_tenant_bridge(Bridge wanted, const std::vector<Attachment>& attachments);

// Refuses what a tenant's bridge cannot reach, for connections that the host makes on its behalf: loopback
// and link-local addresses, and endpoints on the host's container bridges. `shared_bridge` is one of those.
Status check_tenant_destination(const std::string& address, const std::string& shared_bridge);

}  // namespace drover::net
