// SPDX-License-Identifier: Apache-2.0
#include "net/tenants.h"

#include <algorithm>

#include "base/interfaces.h"
#include "net/ip.h"

namespace drover::net {
namespace {

constexpr uint8_t kTenantPrefix = 23;  // 509 endpoints

bool is_in(const Ip& ip, const std::string& cidr) {
    const auto subnet = Subnet::parse(cidr);
    return subnet && subnet->network.v6() == ip.v6() && subnet->contains(ip);
}

Error refused_destination(const std::string& address, std::string_view kind) {
    return make_error(Code::PermissionDenied, "{} is {}, which isolation level restricted may not reach",
                      address, kind);
}

}  // namespace

Result<Bridge> assign_tenant_bridge(Bridge wanted, const std::vector<Attachment>& attachments) {
    const auto pool = Subnet::parse(wanted.subnet);
    if (!pool || pool->network.v6() || pool->prefix > kTenantPrefix || pool->prefix < 8)
        return make_error(Code::InvalidArgument,
                          "restricted_network_subnet: expected an IPv4 CIDR block from /8 to /{}, found {:?}",
                          kTenantPrefix, wanted.subnet);
    std::set<std::string> taken;
    for (const auto& [endpoint, addresses] : attachments) {
        if (endpoint.bridge.tenant == wanted.tenant) {
            wanted.name = endpoint.bridge.name;
            wanted.subnet = endpoint.bridge.subnet;
            return wanted;
        }
        taken.insert({endpoint.bridge.name, endpoint.bridge.subnet});
    }
    Subnet subnet{pool->network, kTenantPrefix};
    for (int slot = 0; pool->contains(subnet.network); ++slot, subnet.network = subnet.last().next()) {
        const auto name = fmt::format("{}{}", kTenantBridgePrefix, slot);
        const auto cidr = fmt::format("{}/{}", subnet.network.text(), kTenantPrefix);
        if (taken.contains(name) || taken.contains(cidr)) continue;
        wanted.name = name;
        wanted.subnet = cidr;
        return wanted;
    }
    return make_error(Code::ResourceExhausted,
                      "other namespaces use all of {}; give the client a larger restricted_network_subnet",
                      wanted.subnet);
}

Status check_tenant_destination(const std::string& address, const std::string& shared_bridge) {
    auto ip = Ip::parse(address.substr(0, address.find('%')));
    if (!ip) return refused_destination(address, "not an IP address");
    if (is_in(*ip, "::ffff:0:0/96")) ip->bytes.erase(0, 12);
    if (is_in(*ip, "127.0.0.0/8") || is_in(*ip, "0.0.0.0/8") || is_in(*ip, "::/126"))
        return refused_destination(address, "a loopback address");
    // The last is where EC2 serves instance metadata over IPv6.
    if (is_in(*ip, "169.254.0.0/16") || is_in(*ip, "fe80::/10") || is_in(*ip, "fd00:ec2::/64"))
        return refused_destination(address, "a link-local address");
    DROVER_TRY(const auto interfaces, interface_addresses());
    for (const auto& one : interfaces) {
        const bool has_containers = one.interface == shared_bridge || one.interface == "docker0" ||
                                    one.interface.starts_with("drover");
        if (has_containers && is_in(*ip, fmt::format("{}/{}", one.ip, one.prefix)))
            return refused_destination(address, "on the container bridge " + one.interface);
    }
    return {};
}

}  // namespace drover::net
