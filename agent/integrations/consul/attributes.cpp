// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/attributes.h"

#include "base/host_port.h"
#include "model/json/json.h"
#include "proto/consul/agent.pb.h"

namespace drover::agent {
namespace {

// Where an allocation with a network of its own reaches Consul's name server; empty when it cannot.
std::string dns_address(const consul::AgentSelf::DebugConfig& config) {
    constexpr std::string_view kUdp = "udp://";
    for (const auto& listed : config.dns_addrs()) {
        if (!listed.starts_with(kUdp)) continue;
        const auto place = parse_host_port(listed.substr(kUdp.size()));
        if (!place || place->host.starts_with("127.") || place->host.find(':') != std::string::npos) continue;
        const auto& host = place->host == "0.0.0.0" ? config.advertise_addr_lan() : place->host;
        if (!host.starts_with("127.")) return host;
    }
    return "";
}

}  // namespace

std::string consul_attribute(const std::string& cluster, const std::string& name) {
    return cluster.empty() || cluster == "default" ? "consul." + name
                                                   : fmt::format("consul.{}.{}", cluster, name);
}

Result<std::map<std::string, std::string>> consul_attributes(const std::string& text,
                                                             const std::string& cluster) {
    consul::AgentSelf self;
    DROVER_CHECK(model::json::decode(text, self).context("what Consul says of itself"));
    const auto& config = self.config();
    if (config.version().empty())
        return make_error(Code::FailedPrecondition, "what answers at Consul's address tells no version");
    std::map<std::string, std::string> out{
        {"unique." + consul_attribute(cluster, "name"), config.node_name()}};
    const auto set = [&](const char* name, const std::string& value) {
        out[consul_attribute(cluster, name)] = value;
    };
    const auto& debug = self.debug_config();
    set("version", config.version());
    set("server", config.server() ? "true" : "false");
    set("sku", config.version().find("+ent") == std::string::npos ? "oss" : "ent");
    set("revision", config.revision());
    set("datacenter", config.datacenter());
    set("partition", config.partition());
    set("dns.port", fmt::format("{}", debug.dns_port()));
    set("dns.addr", dns_address(debug));
    set("connect", debug.connect_enabled() ? "true" : "false");
    if (debug.grpc_tls_port() > 0) set("grpc_tls", fmt::format("{}", debug.grpc_tls_port()));
    const int64_t grpc = debug.grpc_port() > 0 ? debug.grpc_port() : debug.grpc_tls_port();
    set("grpc", fmt::format("{}", grpc > 0 ? grpc : -1));
    const auto& proxies = self.xds().supported_proxies();
    if (const auto envoy = proxies.find("envoy"); envoy != proxies.end() && !envoy->second.values().empty())
        set("envoy_version", envoy->second.values(0));
    if (const auto segment = self.member().tags().find("segment"); segment != self.member().tags().end())
        set("segment", segment->second);
    std::erase_if(out, [](const auto& entry) { return entry.second.empty(); });
    return out;
}

}  // namespace drover::agent
