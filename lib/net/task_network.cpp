// SPDX-License-Identifier: Apache-2.0
#include "net/task_network.h"

#include <algorithm>
#include <mutex>

#include "base/files.h"
#include "base/interfaces.h"
#include "net/bridge.h"
#include "net/host_ports.h"
#include "net/ip.h"
#include "net/netns.h"

namespace drover::net {
namespace {

std::string id_path(const std::string& dir) {
    return join_path(dir, "network-id");
}
std::string netns_path(const std::string& dir) {
    return join_path(dir, "netns");
}

// Refuses to give the bridge a subnet whose route would capture another interface's traffic.
Status check_subnet_free(const Bridge& bridge) {
    DROVER_CHECK(validate(bridge));
    const auto subnet = Subnet::parse(bridge.subnet);
    DROVER_TRY(const auto addresses, interface_addresses());
    const auto is_gateway = [&](const InterfaceAddress& one) {
        return one.interface == bridge.name && one.ip == subnet->gateway().text();
    };
    if (!subnet || std::ranges::any_of(addresses, is_gateway)) return {};
    for (const auto& one : addresses) {
        const auto cidr = fmt::format("{}/{}", one.ip, one.prefix);
        const auto ip = Ip::parse(one.ip);
        if (one.interface == bridge.name || !ip || ip->v6()) continue;
        const auto other = Subnet::parse(cidr);
        if (subnet->contains(*ip) || (other && other->contains(subnet->network)))
            return make_error(
                Code::FailedPrecondition,
                "subnet {} overlaps {} on {}: set the plugin's bridge_subnet to an unused range",
                bridge.subnet, cidr, one.interface);
    }
    return {};
}

Result<TaskNetwork> connect_task(const std::string& dir, const Endpoint& endpoint) {
    // Two tasks of a group can name the same port. Only one of them may find it free.
    static std::mutex mutex;
    const std::lock_guard lock(mutex);
    DROVER_CHECK(check_subnet_free(endpoint.bridge));
    DROVER_TRY(const auto conflicts, find_port_conflicts(endpoint.ports));
    if (!conflicts.empty())
        return make_error(Code::AlreadyExists, "host port {} is in use by {}", conflicts[0].port,
                          conflicts[0].user)
            .with_retry(Retry::Yes);
    // Needs no fsync, because the network does not survive a power failure either.
    DROVER_CHECK(write_file(id_path(dir), endpoint.id));
    DROVER_CHECK(make_netns(netns_path(dir)));
    DROVER_TRY(auto addresses, attach(endpoint, netns_path(dir)));
    return TaskNetwork{netns_path(dir), std::move(addresses)};
}

}  // namespace

Result<TaskNetwork> create_task_network(const std::string& dir, const Endpoint& endpoint) {
    for (const auto& port : endpoint.ports)
        if (!is_wildcard(port.host_ip) && port.host_ip.find(':') != std::string::npos &&
            endpoint.bridge.subnet_ipv6.empty())
            return make_error(Code::FailedPrecondition,
                              "cannot publish port {} on {}: bridge {} has no IPv6 subnet; set the plugin's "
                              "bridge_subnet_ipv6, or use the host's network",
                              port.host_port, port.host_ip, endpoint.bridge.name);
    DROVER_CHECK(remove_task_network(dir));
    auto network = connect_task(dir, endpoint);
    if (!network) static_cast<void>(remove_task_network(dir));  // if this fails, the record stays for a retry
    return network;
}

Status remove_task_network(const std::string& dir) {
    const auto id = read_file(id_path(dir));
    if (!id && id.error().code() != Code::NotFound) return id.error();
    if (id) DROVER_CHECK(detach(*id));
    DROVER_CHECK(remove_netns(netns_path(dir)));
    return remove_tree(id_path(dir));
}

}  // namespace drover::net
