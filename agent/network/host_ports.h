// SPDX-License-Identifier: Apache-2.0
// Finds host ports that are in use by programs that the scheduler does not know about. Forwarding such a port
// to an allocation would misdirect either that program's traffic or the allocation's.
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
