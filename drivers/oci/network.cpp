// SPDX-License-Identifier: Apache-2.0
// Gives a container its network namespace, and the files in /etc that describe it.
#include "base/files.h"
#include "base/strings.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/oci/container_request.h"
#include "drover/resolv_conf.h"
#include "net/netns.h"
#include "net/task_network.h"

namespace drover::drivers::oci {
namespace {

constexpr char kLoopbackHosts[] = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n";

Result<std::vector<net::PortMapping>> published_ports(const ContainerSpec& spec) {
    std::vector<net::PortMapping> ports;
    for (const auto& port : spec.ports) {
        if (port.container_port < 1 || port.container_port > UINT16_MAX)
            return invalid(fmt::format("port_map: expected 1 to 65535, found {}", port.container_port));
        ports.push_back(
            {port.host_ip, static_cast<int>(port.host_port), static_cast<int>(port.container_port)});
    }
    return ports;
}

// Returns the address at which the container reaches the host.
Result<std::string> gateway_of(const Bundle& bundle) {
    std::string gateway = bundle.network ? "" : "127.0.0.1";
    const auto read_routes = [&]() -> Status {
        DROVER_TRY(const std::string routes, read_file("/proc/thread-self/net/route", 1 << 20));
        gateway = default_gateway(routes);
        return {};
    };
    if (bundle.network && !bundle.network->empty())
        DROVER_CHECK(net::run_in_netns(*bundle.network, read_routes));
    if (gateway.empty()) return invalid("extra_hosts: host-gateway: the task's network has no gateway");
    return gateway;
}

// Returns nothing if the host's IPv4 name servers will do.
std::vector<std::string> bridge_name_servers(const OciPluginConfig& plugin, const net::Bridge& bridge) {
    if (!plugin.bridge_dns.empty()) return plugin.bridge_dns;
    if (!bridge.resolver.empty()) return {net::kResolverAddress};
    auto host = sdk::host_resolvers();
    return host.ipv4.empty() && !bridge.subnet_ipv6.empty() ? std::move(host.ipv6)
                                                            : std::vector<std::string>();
}

Status add_network_files(const ContainerRequest& request, const std::vector<std::string>& addresses,
                         const std::vector<std::string>& name_servers, const std::string& dir,
                         Bundle& bundle) {
    const std::string hostname = bundle.hostname.empty() ? node_hostname() : bundle.hostname;
    std::string gateway;
    if (uses_host_gateway(request.config)) {
        DROVER_TRY(gateway, gateway_of(bundle));
    }
    DROVER_TRY(std::string hosts, extra_hosts_lines(request.config, gateway));
    hosts.insert(0,
                 bundle.network ? kLoopbackHosts : read_file("/etc/hosts").value_or(kLoopbackHosts) + "\n");
    for (const auto& address : addresses)
        if (!address.empty()) hosts += fmt::format("{}\t{}\n", address, host_names(hostname));
    auto dns = container_dns(request.task, request.config);
    if (!dns && !name_servers.empty()) dns.emplace();
    if (dns && dns->servers.empty()) dns->servers = name_servers;
    auto resolver = sdk::resolv_conf(dns, bundle.network ? sdk::Loopback::Own : sdk::Loopback::Machines);
    if (!resolver) resolver = read_file("/etc/resolv.conf").value_or("");
    const StringMap files{{"hostname", hostname + "\n"}, {"hosts", hosts}, {"resolv.conf", *resolver}};
    for (const auto& [name, text] : files) {
        DROVER_CHECK(add_etc_file(dir, name, text, bundle));
        if (bundle.writable_root) std::erase(bundle.mounts.back().options, "ro");  // entrypoints edit them
    }
    return {};
}

}  // namespace

Result<std::string> set_network(const ContainerRequest& request, const OciPluginConfig& plugin,
                                const std::string& dir, Bundle& bundle) {
    std::string address, address_ipv6;
    std::vector<std::string> name_servers;
    if (request.joins_group_network()) {
        const sdk::NetworkIsolation& group = *request.task.network_isolation;
        bundle.network = group.path;
        if (group.hosts) address = group.hosts->address;
    } else if (request.config.network_mode == "none") {
        bundle.network = "";
    } else if (request.config.network_mode != "host") {
        DROVER_TRY(const auto ports, published_ports(request.spec));
        const net::Bridge bridge = plugin.bridge();
        auto network = net::create_task_network(dir, {bridge, request.task.id, request.config.mac_address,
                                                      ports, static_cast<int>(plugin.bridge_mtu)});
        if (!network) {
            const auto retry = network.error().code() == Code::InvalidArgument ? Retry::No : Retry::Yes;
            return Error(Code::FailedPrecondition, "create network: " + network.error().message(), retry);
        }
        bundle.network = network->netns;
        address = network->addresses.ipv4;
        address_ipv6 = network->addresses.ipv6;
        name_servers = bridge_name_servers(plugin, bridge);
    }
    // As in Docker, any user may ping and listen on low ports.
    if (bundle.network) {
        bundle.sysctls.emplace("net.ipv4.ip_unprivileged_port_start", "0");
        bundle.sysctls.emplace("net.ipv4.ping_group_range", "0 2147483647");
    }
    DROVER_CHECK(
        add_network_files(request, {address, address_ipv6}, name_servers, writable_dir(dir), bundle));
    return request.joins_group_network() ? "" : address;
}

}  // namespace drover::drivers::oci
