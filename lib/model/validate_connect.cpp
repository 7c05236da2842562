// SPDX-License-Identifier: Apache-2.0
// Validates a group's `connect` blocks. Runs after add_connect_parts().
#include <set>

#include "base/ip_address.h"
#include "base/strings.h"
#include "model/connect.h"
#include "model/validate_parts.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

bool is_port_number(int64_t number) {
    return number > 0 && number <= UINT16_MAX;
}

bool is_cidr_v4(const std::string& text) {
    const auto slash = text.find('/');
    return slash != std::string::npos && is_ipv4_address(text.substr(0, slash)) &&
           parse_uint(text.substr(slash + 1)).value_or(33) <= 32;
}

class MeshCheck {
 public:
    explicit MeshCheck(const TaskGroup& group)
        : group_(group),
          mode_(group.networks().empty() || group.networks(0).mode().empty() ? "host"
                                                                             : group.networks(0).mode()),
          labels_(port_labels(group, nullptr)) {}

    Findings of(const Service& service) {
        found_ = {};
        const auto& connect = service.connect();
        for (const auto& check : service.checks()) check_exposed(check, service);
        if (!service.has_connect()) return std::move(found_);
        if (service.provider() == "nomad") found_.add("connect needs provider \"consul\"");
        if (int{connect.native()} + int{connect.has_sidecar_service()} + int{connect.has_gateway()} != 1)
            found_.add("connect needs exactly one of native, sidecar_service and gateway");
        else if (connect.native())
            check_native(service);
        else if (connect.has_gateway())
            check_gateway(service);
        else
            check_sidecar(service);
        if (!kinds_.insert(connect_kind(service)).second)
            found_.add(
                "another service has the same name and the same kind of connect block: rename one of them");
        return std::move(found_);
    }

 private:
    void check_exposed(const ServiceCheck& check, const Service& service) {
        if (!check.expose()) return;
        if (!service.connect().has_sidecar_service())
            found_.add("check \"{}\": expose needs a connect block with sidecar_service", check.name());
        if (!one_of(check.type(), {"http", "grpc"}))
            found_.add("check \"{}\": expose is for the types http and grpc, not {}", check.name(),
                       check.type());
    }

    void check_native(const Service& service) {
        if (service.task_name().empty())
            return found_.add("native needs `task`, since the group has {} tasks", group_.tasks_size());
        for (const auto& task : group_.tasks())
            if (task.name() == service.task_name() && task.kind() != connect_kind(service))
                found_.add("task \"{}\" is already Connect-native for another service", task.name());
    }

    void check_label(const char* what, const std::string& label) {
        if (!labels_.contains(label))
            found_.add("{} \"{}\" is not a port in the group's network block", what, label);
    }

    void check_sidecar(const Service& service) {
        if (mode_ != "bridge" && !mode_.starts_with("cni/"))
            return found_.add(
                "sidecar_service needs network mode \"bridge\" or \"cni/<name>\"; the group has \"{}\"",
                mode_);
        check_label("sidecar_service.port", sidecar_port_label(service));
        const auto& proxy = service.connect().sidecar_service().proxy();
        for (const auto& upstream : proxy.upstreams()) check_upstream(upstream);
        for (const auto& path : proxy.expose().paths()) check_label("listener_port", path.listener_port());
        if (proxy.has_transparent_proxy()) check_transparent(proxy.transparent_proxy(), service);
    }

    void check_upstream(const ConsulUpstream& upstream) {
        const auto& name = upstream.destination_name();
        if (name.empty()) found_.add("an upstream has no destination_name");
        if (!one_of(upstream.mesh_gateway().mode(), {"", "local", "remote", "none"}))
            found_.add("upstream \"{}\": mesh_gateway.mode \"{}\" is unknown: expected local, remote or none",
                       name, upstream.mesh_gateway().mode());
        if (!upstream.local_bind_socket_path().empty()) return;
        if (!is_port_number(upstream.local_bind_port()))
            return found_.add("upstream \"{}\": local_bind_port is {}, expected 1 to 65535", name,
                              upstream.local_bind_port());
        const auto place = fmt::format(
            "{}:{}", upstream.local_bind_address().empty() ? "127.0.0.1" : upstream.local_bind_address(),
            upstream.local_bind_port());
        if (const auto [other, fresh] = bound_.emplace(place, name); !fresh)
            found_.add("upstreams \"{}\" and \"{}\" both listen at {}", other->second, name, place);
    }

    void check_transparent(const ConsulTransparentProxy& proxy, const Service& service) {
        if (transparent_service_of(group_) != &service)
            found_.add("a group can have only one transparent_proxy");
        if (!proxy.no_dns() && group_.networks(0).has_dns())
            found_.add("transparent_proxy sets the name server: remove network.dns, or set no_dns = true");
        const auto check_user = [&](const char* what, const std::string& uid) {
            if (parse_uint(uid).value_or(UINT32_MAX) >= UINT32_MAX)
                found_.add("transparent_proxy.{}: expected a numeric UID, found \"{}\"", what, uid);
        };
        if (!proxy.uid().empty()) check_user("uid", proxy.uid());
        for (const auto& uid : proxy.exclude_uids()) check_user("exclude_uids", uid);
        if (proxy.outbound_port() > UINT16_MAX)
            found_.add("transparent_proxy.outbound_port {} is above 65535", proxy.outbound_port());
        for (const auto port : proxy.exclude_outbound_ports())
            if (!is_port_number(port))
                found_.add("transparent_proxy.exclude_outbound_ports: expected 1 to 65535, found {}", port);
        for (const auto& port : proxy.exclude_inbound_ports())
            if (!is_port_number(parse_int(port).value_or(0)))
                check_label("transparent_proxy.exclude_inbound_ports:", port);
        for (const auto& range : proxy.exclude_outbound_cidrs())
            if (!is_cidr_v4(range))
                found_.add(
                    "transparent_proxy.exclude_outbound_cidrs: expected a CIDR block like 10.0.0.0/8, found "
                    "\"{}\"",
                    range);
    }

    void check_gateway(const Service& service) {
        const auto& gateway = service.connect().gateway();
        if (int{gateway.has_ingress()} + int{gateway.has_terminating()} + int{gateway.has_mesh()} != 1)
            found_.add("gateway needs exactly one of ingress, terminating and mesh");
        if (group_.networks().empty() || mode_ == "none")
            found_.add("gateway needs a network block with mode \"bridge\", \"host\" or \"cni/<name>\"");
        if (!one_of(gateway.proxy().envoy_dns_discovery_type(), {"", "STRICT_DNS", "LOGICAL_DNS"}))
            found_.add("envoy_dns_discovery_type \"{}\" is unknown: expected STRICT_DNS or LOGICAL_DNS",
                       gateway.proxy().envoy_dns_discovery_type());
        if (gateway.has_mesh()) check_label("a mesh gateway's port", service.port_label());
        if (gateway.has_ingress() && gateway.ingress().listeners().empty())
            found_.add("ingress has no listener");
        for (const auto& listener : gateway.ingress().listeners()) check_listener(listener);
        if (gateway.has_terminating() && gateway.terminating().services().empty())
            found_.add("terminating has no service");
        for (const auto& backend : gateway.terminating().services()) {
            if (backend.name().empty()) found_.add("a service in the terminating block has no name");
            if (backend.cert_file().empty() != backend.key_file().empty())
                found_.add(
                    "service \"{}\" in the terminating block needs both cert_file and key_file, or neither",
                    backend.name());
        }
    }

    void check_listener(const ConsulIngressListener& listener) {
        if (!is_port_number(listener.port()))
            found_.add("a listener's port is {}, expected 1 to 65535", listener.port());
        if (!one_of(listener.protocol(), {"", "tcp", "http", "http2", "grpc"}))
            found_.add("listener {}: protocol \"{}\" is unknown: expected tcp, http, http2 or grpc",
                       listener.port(), listener.protocol());
        if (listener.services().empty()) found_.add("listener {} has no service", listener.port());
        if (!one_of(listener.protocol(), {"", "tcp"})) return;
        if (listener.services_size() > 1)
            found_.add("listener {} uses tcp, which allows one service, not {}", listener.port(),
                       listener.services_size());
        for (const auto& backend : listener.services())
            if (backend.name() == "*" || !backend.hosts().empty())
                found_.add("listener {} uses tcp, which supports neither hosts nor \"*\"", listener.port());
    }

    const TaskGroup& group_;
    const std::string mode_;
    const std::set<std::string> labels_;
    std::set<std::string> kinds_;
    std::map<std::string, std::string> bound_;  // bind address -> upstream name
    Findings found_;
};

}  // namespace

Findings check_connect(const TaskGroup& group) {
    Findings findings;
    if (!group.services().empty()) {
        MeshCheck check(group);
        for (const auto& service : group.services())
            findings.nest(fmt::format("Service {} validation failed", service.name()), check.of(service));
    }
    for (const auto& task : group.tasks()) {
        if (task.kind().starts_with("connect-") && connect_service_of(group, task) == nullptr)
            findings.add("task \"{}\" is of kind \"{}\", but the group has no such service: remove the task",
                         task.name(), task.kind());
        for (const auto& service : task.services())
            if (service.has_connect())
                findings.add("Service {} of task \"{}\" has a connect block: move the service to the group",
                             service.name(), task.name());
    }
    return findings;
}

}  // namespace drover::model
