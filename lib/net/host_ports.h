// SPDX-License-Identifier: Apache-2.0
// Finds host ports that are in use by programs that the scheduler does not know about. Forwarding such a port
// to an allocation would misdirect either that program's traffic or the allocation's.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"
#include "net/endpoint.h"

namespace drover::net {

struct UsedPort {
    std::string ip;  // empty: every address
    int64_t port = 0;
    std::string user;  // for error messages: "a tcp socket"
};

// Returns the users of these host ports: listening TCP sockets, unconnected UDP sockets, and the forwarding
// rules of drover, CNI and Docker. Blocking.
Result<std::vector<UsedPort>> find_port_conflicts(const std::vector<PortMapping>& ports);

}  // namespace drover::net
