// SPDX-License-Identifier: Apache-2.0
// The allocation's network, as the driver is told of it: the namespace to join, and name servers. A hosts file is made
// by the drivers whose tasks have files of their own, from the network's `hosts`.
#include "agent/integrations/consul/attributes.h"
#include "agent/task/hooks/hook.h"
#include "base/files.h"
#include "base/log.h"
#include "drover/resolv_conf.h"
#include "model/connect.h"

namespace drover::agent {
namespace {

// Fills in what the job leaves open, from the network's settings. Drivers take the rest from the host, but
// cannot tell whether IPv6 name servers are reachable.
void add_name_servers(const model::AllocNetworkStatus& network, std::optional<sdk::DnsConfig>& dns) {
    if (dns && !dns->servers.empty()) return;
    std::vector<std::string> servers(network.dns().servers().begin(), network.dns().servers().end());
    if (servers.empty() && !network.address().empty()) {
        const auto host = sdk::host_resolvers();
        if (!host.ipv4.empty() && network.address() != network.address_ipv6()) return;
        if (!network.address_ipv6().empty()) servers = host.ipv6;
        if (servers.empty())
            log::warn(kTaskLog,
                      "the task's network can reach none of the host's name servers; set "
                      "client.bridge_network_dns, or the job's dns block");
    }
    if (servers.empty()) return;
    if (!dns) dns.emplace();
    dns->servers = std::move(servers);
    if (dns->searches.empty())
        dns->searches.assign(network.dns().searches().begin(), network.dns().searches().end());
    if (dns->options.empty())
        dns->options.assign(network.dns().options().begin(), network.dns().options().end());
}

}  // namespace

Status network_hook(TaskContext& context) {
    if (!context.network) return {};
    // A driver's namespace ends with what holds it (docker's with the daemon, unless that restores live).
    const auto& path = context.network->path;
    if (!path.empty() && !path_exists(path))  // trusted path: a network namespace
        return make_error(Code::FailedPrecondition, "the allocation's network is gone ({} no longer exists)",
                          path);
    auto& config = context.config;
    config.network_isolation = context.network;
    if (const auto* service =
            model::transparent_service_of(*context.group)) {  // NAME.virtual.consul leads there
        const auto& known = context.node->attributes();
        const auto consul = known.find(consul_attribute(service->cluster(), "dns.addr"));
        if (consul != known.end() &&
            !service->connect().sidecar_service().proxy().transparent_proxy().no_dns())
            config.dns = sdk::DnsConfig{{consul->second}, {}, {}};
    }
    add_name_servers(context.alloc->network_status(), config.dns);
    return {};
}

}  // namespace drover::agent
