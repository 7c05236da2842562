// SPDX-License-Identifier: Apache-2.0
// Creates and configures bridges and veth pairs through rtnetlink.
#pragma once
#include <vector>

#include "base/result.h"
#include "net/endpoint.h"
#include "net/ip.h"

namespace drover::net {

// Generated MAC addresses are this prefix and the IPv4 address, so ARP caches stay valid when one is reused.
inline constexpr std::string_view kMacPrefix = "\x02\x64";

struct LinkAddress {
    Ip ip;
    Subnet subnet;
};

struct Veth {
    std::string name;  // of the host's end
    std::string bridge;
    bool hairpin = false;
    std::string netns;
    std::string mac;                     // six bytes, or empty to generate one
    std::vector<LinkAddress> addresses;  // IPv4, then optionally IPv6
    uint32_t mtu = 1500;
};

// Connects the namespace to the bridge. Creates the bridge if needed, and makes it the subnets' gateway.
Status create_veth(const Veth& veth);
// Does the host's part of create_veth(), and leaves the other end of the pair unconfigured.
Status create_host_links(const Veth& veth);
// Creates the bridge if it is missing, and restores its addresses, forwarding and up state. Then reconnects
// those of `veths` that exist. Returns the names of the links that it changed.
Result<std::vector<std::string>> repair_links(const Bridge& bridge, const std::vector<std::string>& veths);
// Succeeds if there is no such link.
Status delete_link(const std::string& name);
bool link_exists(const std::string& name);
// The host's addresses. Unlike getifaddrs(3), this does not get slower with every veth.
Result<std::vector<Ip>> local_addresses(bool v6);
// Removes the bridge's IPv4 gateway addresses, except for those of `keep`.
Status remove_other_gateways(const std::string& name, const std::vector<Subnet>& keep);
Result<bool> has_ports(const std::string& bridge);
// Returns the MTU of the route to other networks, or 1500 if there is none.
uint32_t uplink_mtu();

}  // namespace drover::net
