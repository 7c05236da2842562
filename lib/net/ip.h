// SPDX-License-Identifier: Apache-2.0
// IPv4 and IPv6 addresses and subnets.
#pragma once
#include <sys/socket.h>

#include <optional>
#include <string>

namespace drover::net {

struct Ip {
    std::string bytes;  // 4 or 16, in network byte order

    static std::optional<Ip> parse(const std::string& text);
    std::string text() const;
    bool v6() const { return bytes.size() == 16; }
    uint8_t family() const { return v6() ? AF_INET6 : AF_INET; }
    Ip next() const;
    bool operator==(const Ip&) const = default;
};

struct Subnet {
    Ip network;
    uint8_t prefix = 0;

    // Parses CIDR notation and clears the host bits. The subnet must have room for a gateway and one host.
    static std::optional<Subnet> parse(const std::string& text);
    bool contains(const Ip& ip) const;
    Ip gateway() const { return network.next(); }
    Ip last() const;
    bool operator==(const Subnet&) const = default;
};

}  // namespace drover::net
