// SPDX-License-Identifier: Apache-2.0
#include "model/connect.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/strings.h"
#include "model/image_tasks.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

// As the target of a port mapping or as a bind port, this value stands for the allocated host port.
constexpr int64_t kSameAsHostPort = -1;

bool on_host_network(const TaskGroup& group) {
    return group.networks().empty() || group.networks(0).mode().empty() || group.networks(0).mode() == "host";
}

const Port* find_group_port(const TaskGroup& group, const std::string& label) {
    for (const auto& network : group.networks())
        for (const auto* ports : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *ports)
                if (port.label() == label) return &port;
    return nullptr;
}

void add_mesh_port(TaskGroup& group, const std::string& label) {
    if (group.networks().empty() || find_group_port(group, label) != nullptr) return;
    auto& port = *group.mutable_networks(0)->add_dynamic_ports();
    port.set_label(label);
    port.set_to(kSameAsHostPort);
}

Task envoy_task(const TaskGroup& group, const Service& service) {
    const bool sidecar = service.connect().has_sidecar_service();
    Task task;
    task.set_name(connect_name(service));
    task.set_kind(connect_kind(service));
    const auto uses = [&](const char* driver) {
        return std::ranges::any_of(group.tasks(), [&](const Task& one) { return one.driver() == driver; });
    };
    const std::array drivers{kDockerDriver, "podman", kOciDriver};
    const auto* used = std::ranges::find_if(drivers, uses);
    task.set_driver(used != drivers.end() ? *used : kDockerDriver);
    auto& config = *task.mutable_config()->mutable_fields();
    config["image"].set_string_value(sidecar ? "${meta.connect.sidecar_image}"
                                             : "${meta.connect.gateway_image}");
    for (const char* word :
         {"-c", "${NOMAD_SECRETS_DIR}/envoy_bootstrap.json", "-l", "${meta.connect.log_level}",
          "--concurrency", "${meta.connect.proxy_concurrency}", "--disable-hot-restart"})
        config["args"].mutable_list_value()->add_values()->set_string_value(word);
    if (on_host_network(group)) config["network_mode"].set_string_value("host");
    task.set_shutdown_delay(5 * kSecond);
    task.mutable_resources()->set_cpu(250);
    task.mutable_resources()->set_memory_mb(128);
    task.mutable_log_config()->set_max_files(2);
    task.mutable_log_config()->set_max_file_size_mb(2);
    if (sidecar) {
        task.mutable_lifecycle()->set_hook("prestart");
        task.mutable_lifecycle()->set_sidecar(true);
    }
    return task;
}

void apply_sidecar_task(const SidecarTask& wanted, Task& task) {
    if (!wanted.name().empty()) task.set_name(wanted.name());
    if (!wanted.driver().empty() && wanted.driver() != task.driver()) {
        // The default config is driver-specific.
        if (!takes_docker_config(wanted.driver()) || !takes_docker_config(task.driver())) task.clear_config();
        task.set_driver(wanted.driver());
    }
    for (const auto& [key, value] : wanted.config().fields())
        (*task.mutable_config()->mutable_fields())[key] = value;
    for (const auto& [key, value] : wanted.env()) (*task.mutable_env())[key] = value;
    for (const auto& [key, value] : wanted.meta()) (*task.mutable_meta())[key] = value;
    if (!wanted.user().empty()) task.set_user(wanted.user());
    if (!wanted.kill_signal().empty()) task.set_kill_signal(wanted.kill_signal());
    if (wanted.has_kill_timeout()) task.set_kill_timeout(wanted.kill_timeout());
    if (wanted.has_shutdown_delay()) task.set_shutdown_delay(wanted.shutdown_delay());
    if (wanted.has_resources()) *task.mutable_resources() = wanted.resources();
    if (wanted.has_log_config()) *task.mutable_log_config() = wanted.log_config();
    if (!wanted.volume_mounts().empty()) *task.mutable_volume_mounts() = wanted.volume_mounts();
    if (!wanted.identities().empty()) *task.mutable_identities() = wanted.identities();
}

void add_envoy(TaskGroup& group, const Service& service) {
    auto& tasks = *group.mutable_tasks();
    const auto found = std::ranges::find(tasks, connect_kind(service), &Task::kind);
    Task* task = found != tasks.end() ? &*found : nullptr;
    if (task == nullptr) {
        Task made = envoy_task(group, service);
        *(task = tasks.Add()) = std::move(made);
    }
    apply_sidecar_task(service.connect().sidecar_task(), *task);
}

// Returns the port that the service listens on inside the allocation, or 0 if it is assigned at placement.
int64_t port_inside(const TaskGroup& group, const Service& service) {
    const Port* port = find_group_port(group, service.port_label());
    if (port == nullptr) return parse_int(service.port_label()).value_or(0);
    return port->to() > 0 ? port->to() : port->value();
}

// Converts the deprecated ExposeConfig and Path fields that older API clients send.
void convert_deprecated_fields(ConsulSidecarService& sidecar) {
    if (!sidecar.has_proxy()) return;
    auto& proxy = *sidecar.mutable_proxy();
    if (proxy.has_expose_config() && !proxy.has_expose()) *proxy.mutable_expose() = proxy.expose_config();
    proxy.clear_expose_config();
    if (proxy.expose().path().empty()) return;
    if (proxy.expose().paths().empty()) *proxy.mutable_expose()->mutable_paths() = proxy.expose().path();
    proxy.mutable_expose()->clear_path();
}

// For each check with `expose` set, makes the sidecar proxy expose the check's path on a separate port.
// Consul needs this because it runs checks from outside the service mesh.
void expose_checks(TaskGroup& group, Service& service) {
    for (auto& check : *service.mutable_checks()) {
        if (!check.expose() || (check.type() != "http" && check.type() != "grpc")) continue;
        if (check.port_label().empty()) {
            const auto what = check.name() + " " + check.path();
            check.set_port_label(fmt::format("svc_{}_ck_{:06x}",
                                             connect_name(service).substr(sizeof "connect-proxy"),
                                             fnv64(what.data(), what.size()) & 0xffffff));
            add_mesh_port(group, check.port_label());
        }
        const bool grpc = check.type() == "grpc";
        ConsulExposePath path;
        path.set_path(grpc ? "/grpc.health.v1.Health/Check" : check.path().substr(0, check.path().find('?')));
        path.set_protocol(grpc ? "http2" : "http");
        path.set_local_path_port(port_inside(group, service));
        path.set_listener_port(check.port_label());
        auto& paths = *service.mutable_connect()
                           ->mutable_sidecar_service()
                           ->mutable_proxy()
                           ->mutable_expose()
                           ->mutable_paths();
        if (std::ranges::none_of(paths, [&](const auto& one) {
                return one.path() == path.path() && one.listener_port() == path.listener_port();
            }))
            *paths.Add() = std::move(path);
    }
}

// Sets explicit bind addresses for a Connect gateway in a network namespace, where it cannot bind the address
// that it advertises to Consul.
void bind_gateway_inside(Service& service) {
    auto& gateway = *service.mutable_connect()->mutable_gateway();
    auto& proxy = *gateway.mutable_proxy();
    if (proxy.envoy_gateway_no_default_bind() || proxy.envoy_gateway_bind_tagged_addresses() ||
        !proxy.envoy_gateway_bind_addresses().empty())
        return;
    proxy.set_envoy_gateway_no_default_bind(true);
    const auto bind = [&](const std::string& name, int64_t port) {
        auto& address = (*proxy.mutable_envoy_gateway_bind_addresses())[name];
        address.set_name(name);
        address.set_address("0.0.0.0");
        address.set_port(port);
    };
    for (const auto& listener : gateway.ingress().listeners())
        for (const auto& backend : listener.services()) bind(backend.name(), listener.port());
    if (gateway.has_terminating()) bind("default", kSameAsHostPort);
    if (gateway.has_mesh())
        for (const char* name : {"lan", "wan"}) bind(name, kSameAsHostPort);
}

void add_gateway_parts(TaskGroup& group, Service& service) {
    auto& gateway = *service.mutable_connect()->mutable_gateway();
    if (!gateway.proxy().has_connect_timeout()) gateway.mutable_proxy()->set_connect_timeout(5 * kSecond);
    if (gateway.has_terminating() && service.port_label().empty()) {
        service.set_port_label(connect_name(service));
        add_mesh_port(group, service.port_label());
    }
    if (on_host_network(group)) return;
    if (gateway.has_mesh()) add_mesh_port(group, mesh_lan_port_label(service));
    bind_gateway_inside(service);
}

void mark_native_task(TaskGroup& group, Service& service) {
    if (service.task_name().empty() && group.tasks_size() == 1) service.set_task_name(group.tasks(0).name());
    for (auto& task : *group.mutable_tasks())
        if (task.name() == service.task_name()) task.set_kind(connect_kind(service));
}

}  // namespace

std::string_view connect_role(const Service& service) {
    const auto& connect = service.connect();
    if (connect.native()) return "native";
    if (connect.has_sidecar_service()) return "proxy";
    if (connect.gateway().has_ingress()) return "ingress";
    if (connect.gateway().has_terminating()) return "terminating";
    return connect.gateway().has_mesh() ? "mesh" : "";
}

std::string connect_name(const Service& service) {
    // The name is used for a directory, so remove special characters such as those of ${...}.
    std::string name = service.name();
    std::erase_if(name, [](unsigned char c) { return std::isalnum(c) == 0 && c != '-' && c != '_'; });
    return fmt::format("connect-{}-{}", connect_role(service), name);
}

std::string connect_kind(const Service& service) {
    return fmt::format("connect-{}:{}", connect_role(service), service.name());
}

std::string sidecar_port_label(const Service& service) {
    const auto& named = service.connect().sidecar_service().port();
    return named.empty() ? connect_name(service) : named;
}

std::string mesh_lan_port_label(const Service& service) {
    return connect_name(service) + "-lan";
}

const Service* connect_service_of(const TaskGroup& group, const Task& task) {
    if (task.kind().empty()) return nullptr;
    const auto found = std::ranges::find(group.services(), task.kind(), connect_kind);
    return found == group.services().end() || connect_role(*found).empty() ? nullptr : &*found;
}

const Service* transparent_service_of(const TaskGroup& group) {
    for (const auto& service : group.services())
        if (service.connect().sidecar_service().proxy().has_transparent_proxy()) return &service;
    return nullptr;
}

void add_connect_parts(TaskGroup& group) {
    // Mark Connect-native tasks before adding proxy tasks, because mark_native_task() depends on the number
    // of tasks in the group.
    for (auto& service : *group.mutable_services())
        if (service.connect().native()) mark_native_task(group, service);
    for (auto& service : *group.mutable_services()) {
        const auto role = connect_role(service);
        if (role.empty() || role == "native") continue;
        if (role == "proxy") {
            if (service.connect().sidecar_service().port().empty())
                add_mesh_port(group, connect_name(service));
            convert_deprecated_fields(*service.mutable_connect()->mutable_sidecar_service());
            expose_checks(group, service);
        } else {
            add_gateway_parts(group, service);
        }
        add_envoy(group, service);
    }
}

}  // namespace drover::model
