// SPDX-License-Identifier: Apache-2.0
// Installs iptables rules in an allocation's network namespace that redirect all TCP connections through its
// sidecar (transparent_proxy). The rules disappear with the namespace. IPv4 only, as in Consul.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::agent {

struct Redirect {
    int64_t inbound_port = 0, outbound_port = 0;  // the proxy's listeners
    // address:port of Consul DNS; if empty, DNS queries are not redirected
    std::string dns;
    // Traffic that bypasses the proxy:
    std::vector<int64_t> users;  // UIDs, including the proxy's own
    std::vector<int64_t> inbound_ports, outbound_ports;
    std::vector<std::string> outbound_ranges;
};

// Installs all rules atomically, unless the namespace already has them. Blocking.
Status redirect_connections(const std::string& netns, const Redirect& redirect);

}  // namespace drover::agent
