// SPDX-License-Identifier: Apache-2.0
// Finds host ports that programs unknown to the scheduler use. Forwarding such a port would take their
// traffic, or lose the allocation's to them.
#pragma once
#include <string>
#include <string_view>
#include <vector>

namespace drover::agent {

struct UsedPort {
    std::string ip;  // empty: every address
    int64_t port = 0;
    std::string user;  // for error messages: "a tcp socket"
};

// Returns the ports of listening TCP sockets and unconnected UDP sockets. Blocking.
std::vector<UsedPort> listening_ports();

// The ports that CNI's portmap and Docker forward, from the output of `iptables -t nat -S`.
std::vector<UsedPort> forwarded_ports(std::string_view rules);

}  // namespace drover::agent
