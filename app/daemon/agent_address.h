// SPDX-License-Identifier: Apache-2.0
// What an agent listens on and what it tells others: bind addresses, advertise addresses, the host's own
// address.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::daemon {

// Fills addresses.* (from bind_addr) and advertise.* (host:port) of a merged configuration, templates
// replaced. FailedPrecondition when the advertised address would be a loopback one that nobody asked for
// (never with dev).
Status complete_addresses(agentconfig::AgentConfig& config, bool dev);

// Expands the templates in client.network_interface and in the interfaces of host networks. Returns NotFound
// if one matches nothing on this machine.
Status expand_interface_templates(agentconfig::AgentConfig& config);

// The IPv4 address of the interface of the default route, else of the first interface that is up and no
// loopback; NotFound when there is none.
Result<std::string> private_address();

}  // namespace drover::daemon
