// SPDX-License-Identifier: Apache-2.0
// Derives a container's resolver settings, hosts entries and port map from its config.
#include <arpa/inet.h>

#include <algorithm>

#include "base/strings.h"
#include "drivers/container/container_spec.h"

namespace drover::drivers {
namespace {

constexpr std::string_view kHostGateway = ":host-gateway";

}  // namespace

std::optional<sdk::DnsConfig> container_dns(const sdk::TaskConfig& task, const DockerTaskConfig& config) {
    sdk::DnsConfig dns = task.dns.value_or(sdk::DnsConfig());
    if (!config.dns_servers.empty()) dns.servers = config.dns_servers;
    if (!config.dns_search_domains.empty()) dns.searches = config.dns_search_domains;
    if (!config.dns_options.empty()) dns.options = config.dns_options;
    if (dns == sdk::DnsConfig()) return std::nullopt;
    return dns;
}

bool uses_host_gateway(const DockerTaskConfig& config) {
    return std::ranges::any_of(config.extra_hosts,
                               [](const std::string& entry) { return entry.ends_with(kHostGateway); });
}

Result<std::string> extra_hosts_lines(const DockerTaskConfig& config, const std::string& gateway) {
    std::string hosts;
    for (const std::string& entry : config.extra_hosts) {
        size_t colon = entry.find(':');
        if (colon == std::string::npos)
            return make_error(Code::InvalidArgument, "extra_hosts: expected \"name:address\", found \"{}\"",
                              entry);
        const std::string address = entry.substr(colon) == kHostGateway ? gateway : entry.substr(colon + 1);
        hosts += address + " " + entry.substr(0, colon) + "\n";
    }
    return hosts;
}

std::map<std::string, int32_t> container_ports(const sdk::TaskConfig& task, const DockerTaskConfig& config) {
    auto ports = config.port_map;
    for (const sdk::PortMapping& port : task.resources.ports)
        if (std::ranges::count(config.ports, port.label) > 0)
            ports[port.label] = port.to > 0 ? port.to : port.host_port;
    return ports;
}

std::string default_gateway(const std::string& routes) {
    for (const std::string& line : split(routes, '\n')) {
        char destination[9] = {}, mask[9] = {};
        in_addr gateway{};
        // Interface, destination, gateway, flags, references, use, metric, mask.
        if (std::sscanf(line.c_str(), "%*s %8s %8x %*s %*s %*s %*s %8s", destination, &gateway.s_addr,
                        mask) != 3)
            continue;
        char text[INET_ADDRSTRLEN];
        const std::string_view all = "00000000";
        if (destination == all && mask == all && gateway.s_addr != 0)
            return ::inet_ntop(AF_INET, &gateway, text, sizeof text);
    }
    return "";
}

}  // namespace drover::drivers
