// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_address.h"

#include "base/host_port.h"
#include "base/strings.h"
#include "daemon/address_template.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {
namespace {

bool is_loopback(const std::string& host) {
    return host == "localhost" || host == "::1" || starts_with(host, "127.");
}

Status complete_one(std::string_view what, const std::string& bind, int64_t port, bool dev,
                    std::string* advertise) {
    if (!advertise->empty()) {
        DROVER_TRY(HostPort given, parse_host_port(*advertise));
        *advertise = join_host_port(given.host, given.port ? given.port : port);
        return {};
    }
    std::string host = bind;
    if (host == "0.0.0.0" || host == "::") {
        auto own = private_address();
        if (!own) return std::move(own).error().context(fmt::format("{} advertise address", what));
        host = *own;
    } else if (is_loopback(host) && !dev) {
        return make_error(
            Code::FailedPrecondition,
            "Failed to parse {} advertise address (, {}, {}, false): Defaulting advertise to localhost is "
            "unsafe, please set advertise manually",
            what, bind, port);
    }
    *advertise = join_host_port(host, port);
    return {};
}

}  // namespace

Result<std::string> private_address() {
    DROVER_TRY(const auto addresses, interface_addresses());
    const InterfaceAddress* best = nullptr;  // of the interface with the default route, if it has one
    for (const auto& address : addresses)
        if (address.up && !address.v6() && !address.loopback &&
            (!best || (address.default_route && !best->default_route)))
            best = &address;
    if (best) return best->ip;
    return make_error(Code::NotFound,
                      "no network interface with an IPv4 address is up: set advertise manually");
}

namespace {

Status expand_templates(const std::vector<std::pair<std::string_view, std::string*>>& texts) {
    std::vector<InterfaceAddress> own;
    for (const auto& [name, text] : texts) {
        if (!is_address_template(*text)) continue;
        if (own.empty()) {
            DROVER_TRY(own, interface_addresses());
        }
        DROVER_TRY(*text, expand_addresses(*text, own).context(name));
    }
    return {};
}

// A port alone is one of the loopback: what is asked here says much of a cluster.
Status complete_discovery(agentconfig::Discovery& discovery) {
    for (const auto& [name, text] : {std::pair{"discovery.consul_api", discovery.mutable_consul_api()},
                                     std::pair{"discovery.dns", discovery.mutable_dns()}}) {
        if (text->empty()) continue;
        DROVER_CHECK(expand_templates({{name, text}}));
        const bool only_port = parse_uint(text->substr(text->starts_with(':') ? 1 : 0)).has_value();
        if (only_port) *text = "127.0.0.1:" + text->substr(text->starts_with(':') ? 1 : 0);
        const auto address = parse_host_port(*text);
        if (!address || address->port == 0)
            return make_error(Code::InvalidArgument,
                              "{} is \"{}\", expected a port, host:port or [ipv6]:port", name, *text);
    }
    for (const auto& name : discovery.namespaces())
        if (name.empty() || name.find_first_of("*., ") != std::string::npos)
            return make_error(Code::InvalidArgument,
                              "discovery.namespaces contains \"{}\", expected the name of one namespace",
                              name);
    return {};
}

}  // namespace

Status complete_addresses(agentconfig::AgentConfig& config, bool dev) {
    if (config.has_discovery()) DROVER_CHECK(complete_discovery(*config.mutable_discovery()));
    for (auto& consul : *config.mutable_consul())
        DROVER_CHECK(expand_templates({{"consul.address", consul.mutable_address()},
                                       {"consul.grpc_address", consul.mutable_grpc_address()}}));
    auto* addresses = config.mutable_addresses();
    for (std::string* one : {addresses->mutable_http(), addresses->mutable_rpc(), addresses->mutable_serf()})
        if (one->empty()) *one = config.bind_addr();
    auto* advertise = config.mutable_advertise();
    DROVER_CHECK(expand_templates({{"bind_addr", config.mutable_bind_addr()},
                                   {"addresses.http", addresses->mutable_http()},
                                   {"addresses.rpc", addresses->mutable_rpc()},
                                   {"addresses.serf", addresses->mutable_serf()},
                                   {"advertise.http", advertise->mutable_http()},
                                   {"advertise.rpc", advertise->mutable_rpc()},
                                   {"advertise.serf", advertise->mutable_serf()}}));
    // addresses.http may list several; the first is the one that others are told.
    DROVER_CHECK(complete_one("HTTP", split(addresses->http(), ' ')[0], config.ports().http(), dev,
                              advertise->mutable_http()));
    DROVER_CHECK(complete_one("RPC", addresses->rpc(), config.ports().rpc(), dev, advertise->mutable_rpc()));
    if (config.server().enabled())
        DROVER_CHECK(
            complete_one("Serf", addresses->serf(), config.ports().serf(), dev, advertise->mutable_serf()));
    return {};
}

Status expand_interface_templates(agentconfig::AgentConfig& config) {
    auto& client = *config.mutable_client();
    if (client.has_network_interface())
        DROVER_CHECK(expand_templates({{"client.network_interface", client.mutable_network_interface()}}));
    for (auto& network : *client.mutable_host_network())
        DROVER_CHECK(expand_templates({{"client.host_network.interface", network.mutable_interface()}}));
    return {};
}

}  // namespace drover::daemon
