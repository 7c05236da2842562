// SPDX-License-Identifier: Apache-2.0
// Rules inside an allocation's network namespace that send all of its TCP connections through its sidecar
// (transparent_proxy). They end with the namespace. IPv4 only, as Consul's own.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::agent {

struct Redirect {
    int64_t inbound_port = 0, outbound_port = 0;  // the proxy's
    std::string dns;                              // address:port of Consul's name server; empty: none
    // Left alone:
    std::vector<int64_t> users;  // the proxy's among them
    std::vector<int64_t> inbound_ports, outbound_ports;
    std::vector<std::string> outbound_ranges;
};

// All rules at once; nothing when the namespace has them. Blocks.
Status redirect_connections(const std::string& netns, const Redirect& redirect);

}  // namespace drover::agent
