// SPDX-License-Identifier: Apache-2.0
// Describes a network namespace's connection to a bridge on the host.
#pragma once
#include <string>
#include <vector>

namespace drover::net {

// The address under which endpoints reach a resolver on the host's loopback interface.
inline constexpr const char* kResolverAddress = "169.254.53.53";

inline constexpr const char* kTenantBridgePrefix = "drover-ns";

struct Bridge {
    std::string name;
    std::string subnet;       // IPv4, in CIDR notation
    std::string subnet_ipv6;  // optional
    bool hairpin = false;     // endpoints can reach their own published ports
    // Other hosts with a route to the subnet can reach every port of an endpoint, not only published ones.
    bool routable = false;
    // An IPv4 loopback address of the host, to which DNS queries for kResolverAddress are forwarded.
    // Optional.
    std::string resolver = {};
    // If set, the endpoint joins a bridge of this tenant alone, which attach() names. `subnet` is then the
    // pool from which that bridge gets its subnet. IPv4 only.
    std::string tenant = {};

    bool operator==(const Bridge&) const = default;
};

// Publishes a port for both TCP and UDP.
struct PortMapping {
    std::string host_ip;  // empty: every address
    int host_port = 0;
    int container_port = 0;
};

inline bool is_wildcard(const std::string& host_ip) {
    return host_ip.empty() || host_ip == "0.0.0.0" || host_ip == "::";
}

struct Endpoint {
    Bridge bridge;
    std::string id;           // unique on the host, such as an allocation or task ID
    std::string mac_address;  // optional
    std::vector<PortMapping> ports;
    int mtu = 0;  // 0: that of the host's default route
};

struct Addresses {
    std::string ipv4;
    std::string ipv6;  // empty unless the bridge has an IPv6 subnet
};

// The endpoint's interface inside its namespace.
inline constexpr const char* kInterface = "eth0";

}  // namespace drover::net
