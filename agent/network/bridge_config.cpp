// SPDX-License-Identifier: Apache-2.0
#include "agent/network/bridge_config.h"

#include "agent/network/leases.h"
#include "drover/resolv_conf.h"
#include "net/firewall.h"
#include "net/netns.h"
#include "net/sysctls.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

using cni::Json;

net::Bridge bridge_of(const agentconfig::Client& client) {
    const auto resolvers = sdk::host_resolvers();
    const bool forwards_dns = client.bridge_network_dns().empty() &&
                              resolvers.need_forwarding(!client.bridge_network_subnet_ipv6().empty());
    return {.name = client.bridge_network_name(),
            .subnet = client.bridge_network_subnet(),
            .subnet_ipv6 = client.bridge_network_subnet_ipv6(),
            .hairpin = client.bridge_network_hairpin_mode(),
            .routable = true,
            .resolver = forwards_dns ? resolvers.loopback : ""};
}

net::Bridge tenant_bridge_of(const agentconfig::Client& client, const std::string& job_namespace) {
    const auto resolvers = sdk::host_resolvers();
    const bool forwards_dns = client.bridge_network_dns().empty() && resolvers.need_forwarding(false);
    return {.name = net::kTenantBridgePrefix,
            .subnet = client.restricted_network_subnet(),
            .subnet_ipv6 = "",
            .hairpin = client.bridge_network_hairpin_mode(),
            .resolver = forwards_dns ? resolvers.loopback : "",
            .tenant = job_namespace};
}

Status open_network_to_all_users(const std::string& netns) {
    return net::run_in_netns(netns, []() -> Status {
        DROVER_CHECK(net::set_sysctl("ipv4/ip_unprivileged_port_start", "0"));
        return net::set_sysctl("ipv4/ping_group_range", "0 2147483647");
    });
}

cni::Config bridge_config(const agentconfig::Client& client) {
    Json ranges = Json::array({Json::array({Json{{"subnet", client.bridge_network_subnet()}}})});
    Json routes = Json::array({Json{{"dst", "0.0.0.0/0"}}});
    if (!client.bridge_network_subnet_ipv6().empty()) {
        ranges.push_back(Json::array({Json{{"subnet", client.bridge_network_subnet_ipv6()}}}));
        routes.push_back(Json{{"dst", "::/0"}});
    }
    cni::Config config;
    config.version = "0.4.0";
    config.name = kBridgeNetwork;
    config.plugins = {
        Json{{"type", "loopback"}},
        Json{{"type", "bridge"},
             {"bridge", client.bridge_network_name()},
             {"isGateway", true},
             {"forceAddress", true},
             {"hairpinMode", client.bridge_network_hairpin_mode()},
             {"ipam",
              Json{{"type", "host-local"}, {"dataDir", kLeaseRoot}, {"ranges", ranges}, {"routes", routes}}}},
        Json{{"type", "firewall"}, {"backend", "iptables"}, {"iptablesAdminChainName", net::kAdminChain}},
        Json{{"type", "portmap"}, {"capabilities", Json{{"portMappings", true}}}, {"snat", true}}};
    return config;
}

Status remove_cni_bridge_rules(const cni::Config& config, const Json& result, const std::string& alloc_id) {
    std::string bridge;
    for (const auto& plugin : config.plugins)
        if (plugin.value("type", "") == "bridge") bridge = plugin.value("bridge", "");
    const auto address = cni::address_of(result);
    for (const bool v6 : {false, true}) {
        const auto& ip = v6 ? address.ipv6 : address.ipv4;
        if (ip.empty()) continue;
        const auto remove = [&](const char* table, std::vector<std::string> rule) {
            rule.insert(rule.end(), {"-m", "comment", "--comment", "alloc " + alloc_id});
            const auto done = net::Iptables{v6}.run(table, std::move(rule));
            return done || done.error().code() == Code::NotFound ? Status() : Status(done.error());
        };
        DROVER_CHECK(remove("nat", {"-D", "POSTROUTING", "-s", ip, "!", "-o", bridge, "-j", "MASQUERADE"}));
        DROVER_CHECK(remove("filter", {"-D", net::kAdminChain, "-o", bridge, "-d", ip, "-j", "ACCEPT"}));
    }
    return {};
}

}  // namespace drover::agent
