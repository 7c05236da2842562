// SPDX-License-Identifier: Apache-2.0
// The addresses of this machine's network interfaces.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover {

struct InterfaceAddress {
    std::string interface;
    std::string ip;
    int prefix = 0;  // network prefix length in bits
    bool up = true;
    bool loopback = false;
    bool broadcast = false;
    bool multicast = false;
    bool point_to_point = false;
    bool default_route = false;  // the default route uses this interface
    bool v6() const { return ip.find(':') != std::string::npos; }
};

Result<std::vector<InterfaceAddress>> interface_addresses();

// Returns the interface of the default route with the lowest metric, preferring IPv4, or "" if there is none.
// Reads /proc below `root`.
std::string default_interface(const std::string& root = "");

}  // namespace drover
