// SPDX-License-Identifier: Apache-2.0
#include "agent/services/mesh_service.h"

#include "agent/common/default_meta.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "model/connect.h"
#include "model/json/json.h"
#include "proto/consul/agent.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kSidecarSuffix = "-sidecar-proxy";
using Settings = google::protobuf::Map<std::string, model::Value>;

// Tags Envoy's metrics with the allocation, unless the job sets the same tags.
void add_stats_tags(Settings& config, const Workload& workload) {
    auto& tags = *config["envoy_stats_tags"].mutable_list_value();
    for (const auto& [name, value] : std::initializer_list<std::pair<std::string, std::string>>{
             {"nomad.alloc_id=", workload.alloc.id()},
             {"nomad.group=", workload.group.name()},
             {"nomad.job=", workload.alloc.job_id()},
             {"nomad.namespace=", workload.alloc.namespace_()}}) {
        const auto is_it = [&prefix = name](const auto& tag) {
            return tag.string_value().starts_with(prefix);
        };
        if (std::ranges::none_of(tags.values(), is_it)) tags.add_values()->set_string_value(name + value);
    }
}

consul::Upstream consul_upstream(const model::ConsulUpstream& upstream) {
    consul::Upstream out;
    out.set_destination_name(upstream.destination_name());
    out.set_destination_namespace(upstream.destination_namespace());
    out.set_destination_peer(upstream.destination_peer());
    out.set_destination_partition(upstream.destination_partition());
    out.set_destination_type(upstream.destination_type());
    out.set_local_bind_port(upstream.local_bind_port());
    out.set_datacenter(upstream.datacenter());
    out.set_local_bind_address(upstream.local_bind_address());
    out.set_local_bind_socket_path(upstream.local_bind_socket_path());
    out.set_local_bind_socket_mode(upstream.local_bind_socket_mode());
    if (!upstream.mesh_gateway().mode().empty()) *out.mutable_mesh_gateway() = upstream.mesh_gateway();
    if (!upstream.config().fields().empty()) *out.mutable_config() = upstream.config();
    return out;
}

Result<consul::Proxy> sidecar_proxy(const ResolvedService& destination, const std::string& label,
                                    const Workload& workload) {
    const auto& wanted = destination.spec.connect().sidecar_service().proxy();
    consul::Proxy proxy;
    proxy.set_destination_service_name(destination.row.service_name());
    proxy.set_destination_service_id(destination.row.id());
    proxy.set_local_service_address(wanted.local_service_address().empty() ? "127.0.0.1"
                                                                           : wanted.local_service_address());
    DROVER_TRY(const auto own_port, port_in_alloc(workload, destination.spec.port_label()));
    proxy.set_local_service_port(wanted.local_service_port() > 0 ? wanted.local_service_port() : own_port);
    for (const auto& upstream : wanted.upstreams()) *proxy.add_upstreams() = consul_upstream(upstream);
    for (const auto& path : wanted.expose().paths()) {
        auto& exposed = *proxy.mutable_expose()->add_paths();
        exposed.set_path(path.path());
        exposed.set_protocol(path.protocol());
        exposed.set_local_path_port(path.local_path_port() > 0 ? path.local_path_port() : own_port);
        DROVER_TRY(const auto listener, port_in_alloc(workload, path.listener_port()));
        exposed.set_listener_port(listener);
    }
    if (wanted.has_transparent_proxy()) {
        DROVER_TRY(const auto settings, transparent_settings(destination.spec, workload.node));
        proxy.set_mode("transparent");
        proxy.mutable_transparent_proxy()->set_outbound_listener_port(settings.outbound_port);
    }
    auto& config = *(*proxy.mutable_config() = wanted.config()).mutable_fields();
    DROVER_TRY(const auto bind_port, port_in_alloc(workload, label));
    const bool only_v6 = workload.alloc.network_status().address().find(':') != std::string::npos;
    if (!config.contains("bind_address")) config["bind_address"].set_string_value(only_v6 ? "::" : "0.0.0.0");
    config["bind_port"].set_int_value(bind_port);
    add_stats_tags(config, workload);
    return proxy;
}

Result<ResolvedService> resolve_sidecar(const model::Service& service, const Workload& workload) {
    DROVER_TRY(const ResolvedService destination, resolve_service(service, workload));
    const auto& wanted = service.connect().sidecar_service();
    // Keep the job's service name in the spec, because the sidecar logs in to Consul as that service.
    model::Service own;
    own.set_name(service.name());
    own.set_provider(service.provider());
    own.set_cluster(service.cluster());
    own.set_port_label(model::sidecar_port_label(service));
    own.set_address_mode(service.address_mode().starts_with("alloc") ? service.address_mode() : "host");
    *own.mutable_tags() = wanted.tags().empty() ? destination.row.tags() : wanted.tags();
    *own.mutable_meta() = wanted.meta().empty() ? destination.row.meta() : wanted.meta();
    if (service.has_weights()) *own.mutable_weights() = service.weights();
    if (!wanted.disable_default_tcp_check()) {
        auto& check = *own.add_checks();
        check.set_name("Connect Sidecar Listening");
        check.set_type("tcp");
        check.set_address_mode(own.address_mode());
        check.set_interval(10 * kSecond);
        check.set_timeout(2 * kSecond);
    }
    DROVER_TRY(ResolvedService resolved, resolve_service(own, workload));
    resolved.row.set_id(destination.row.id() + kSidecarSuffix);
    resolved.row.set_service_name(destination.row.service_name() + kSidecarSuffix);
    auto mesh = std::make_shared<consul::Registration>();
    mesh->set_kind("connect-proxy");
    DROVER_TRY(*mesh->mutable_proxy(), sidecar_proxy(destination, own.port_label(), workload));
    // The alias check keeps mesh traffic away while the service is unhealthy, starting or stopping.
    auto& alias = *mesh->add_checks();
    alias.set_check_id("service:" + resolved.row.id() + ":alias");
    alias.set_name("Connect Sidecar Aliasing " + destination.row.id());
    alias.set_alias_service(destination.row.id());
    resolved.mesh = std::move(mesh);
    return resolved;
}

Result<consul::Proxy> gateway_proxy(const model::Service& service, const std::string& lan_label,
                                    const Workload& workload) {
    const auto& wanted = service.connect().gateway().proxy();
    consul::Proxy proxy;
    auto& config = *(*proxy.mutable_config() = wanted.config()).mutable_fields();
    config["connect_timeout_ms"].set_int_value(wanted.connect_timeout() / kMillisecond);
    config["envoy_gateway_no_default_bind"].set_bool_value(wanted.envoy_gateway_no_default_bind());
    config["envoy_gateway_bind_tagged_addresses"].set_bool_value(
        wanted.envoy_gateway_bind_tagged_addresses());
    if (!wanted.envoy_dns_discovery_type().empty())
        config["envoy_dns_discovery_type"].set_string_value(wanted.envoy_dns_discovery_type());
    for (const auto& [name, address] : wanted.envoy_gateway_bind_addresses()) {
        auto& all = *config["envoy_gateway_bind_addresses"].mutable_map_value()->mutable_fields();
        auto& one = *all[name].mutable_map_value()->mutable_fields();
        int64_t port = address.port();
        if (port <= 0) {
            DROVER_TRY(port, port_in_alloc(workload, name == "lan" ? lan_label : service.port_label()));
        }
        one["address"].set_string_value(address.address());
        one["port"].set_int_value(port);
    }
    return proxy;
}

// Tags a mesh gateway's service port as its WAN address, and the automatically added port as its LAN address.
Status add_mesh_addresses(ResolvedService& resolved, const model::Service& service,
                          const Workload& workload) {
    const auto tag = [&](const char* name, const model::ServiceRegistration& endpoint) {
        resolved.spec.mutable_tagged_addresses()->insert(
            {name, join_host_port(endpoint.address(), static_cast<uint16_t>(endpoint.port()))});
    };
    tag("wan", resolved.row);
    model::Service inner = service;
    inner.set_port_label(model::mesh_lan_port_label(service));
    inner.clear_checks();
    if (port_in_alloc(workload, inner.port_label())) {
        DROVER_TRY(const ResolvedService lan, resolve_service(inner, workload));
        resolved.row.set_address(lan.row.address());
        resolved.row.set_port(lan.row.port());
    }
    tag("lan", resolved.row);
    return {};
}

// Recursively removes empty fields, because Consul rejects an unknown key even if its value is empty. Returns
// whether `value` itself is now empty.
bool prune(model::Value& value) {
    if (value.has_list_value()) {
        for (auto& item : *value.mutable_list_value()->mutable_values()) prune(item);
        return value.list_value().values().empty();
    }
    if (!value.has_map_value())
        return value.has_null_value() || (value.has_bool_value() && !value.bool_value()) ||
               (value.has_string_value() && value.string_value().empty());
    auto& fields = *value.mutable_map_value()->mutable_fields();
    for (auto at = fields.begin(); at != fields.end();)
        at = prune(at->second) ? fields.erase(at) : std::next(at);
    return fields.empty();
}

}  // namespace

Result<ResolvedService> resolve_mesh_service(const model::Service& service, const Workload& workload) {
    const auto role = model::connect_role(service);
    if (role == "proxy") return resolve_sidecar(service, workload);
    DROVER_TRY(ResolvedService resolved, resolve_service(service, workload));
    auto mesh = std::make_shared<consul::Registration>();
    if (role == "native") {
        mesh->mutable_connect()->set_native(true);
    } else {
        mesh->set_kind(fmt::format("{}-gateway", role));
        DROVER_TRY(*mesh->mutable_proxy(),
                   gateway_proxy(resolved.spec, model::mesh_lan_port_label(service), workload));
    }
    if (role == "mesh") DROVER_CHECK(add_mesh_addresses(resolved, service, workload));
    resolved.mesh = std::move(mesh);
    return resolved;
}

std::string gateway_entry(const model::Service& service) {
    const auto& gateway = service.connect().gateway();
    if (!gateway.has_ingress() && !gateway.has_terminating()) return "";
    auto entry = model::json::parse_value(gateway.has_ingress() ? model::json::encode(gateway.ingress())
                                                                : model::json::encode(gateway.terminating()));
    DROVER_ASSERT(entry);
    prune(*entry);
    auto& fields = *entry->mutable_map_value()->mutable_fields();
    fields["Kind"].set_string_value(fmt::format("{}-gateway", model::connect_role(service)));
    fields["Name"].set_string_value(service.name());
    return model::json::encode_value(*entry);
}

Result<TransparentSettings> transparent_settings(const model::Service& service, const model::Node& node) {
    const auto& wanted = service.connect().sidecar_service().proxy().transparent_proxy();
    const auto of_node = [&](const std::string& key) -> Result<int64_t> {
        const auto name = "connect.transparent_proxy." + key;
        const auto found = node.meta().find(name);
        if (found == node.meta().end()) return *parse_int(default_node_meta().at(name));
        if (const auto number = parse_int(found->second); number && *number >= 0) return *number;
        return make_error(Code::InvalidArgument, "the node's meta {}: expected a number, found {:?}",
                          found->first, found->second);
    };
    DROVER_TRY(const int64_t uid, of_node("default_uid"));
    DROVER_TRY(const int64_t port, of_node("default_outbound_port"));
    return TransparentSettings{.uid = parse_int(wanted.uid()).value_or(uid),
                               .outbound_port = wanted.outbound_port() > 0 ? wanted.outbound_port() : port};
}

}  // namespace drover::agent
