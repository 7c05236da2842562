// SPDX-License-Identifier: Apache-2.0
#include "model/container_checks.h"

#include "base/container_options.h"
#include "base/image_ref.h"
#include "model/config_values.h"
#include "model/image_tasks.h"

namespace drover::model {
namespace {

bool is_literal_string(const Value& value) {
    const auto& text = value.string_value();
    return value.has_string_value() && !text.contains("${") && !text.contains("%{");
}

bool has_group_network_namespace(const TaskGroup& group) {
    return std::ranges::any_of(group.networks(), [](const NetworkResource& network) {
        return !network.mode().empty() && network.mode() != "host";
    });
}

// Returns true if the task is a container that certainly has a network namespace of its own.
bool has_own_network(const TaskGroup& group, const Task& task) {
    if (!takes_docker_config(task.driver())) return false;
    const auto modes = config_values(task.config(), "network_mode");
    if (modes.empty()) return !has_group_network_namespace(group);
    const auto& mode = modes.front()->string_value();
    return is_literal_string(*modes.front()) && !mode.empty() && !shares_container_network(mode);
}

template <class Networks>
std::vector<const Port*> ports_of_networks(const Networks& networks) {
    std::vector<const Port*> ports;
    for (const NetworkResource& network : networks)
        for (const auto* list : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *list) ports.push_back(&port);
    return ports;
}

std::vector<std::string> all_port_labels(const TaskGroup& group) {
    std::vector<std::string> labels;
    for (const auto* port : ports_of_networks(group.networks())) labels.push_back(port->label());
    for (const auto& task : group.tasks())
        for (const auto* port : ports_of_networks(task.resources().networks()))
            labels.push_back(port->label());
    return labels;
}

bool may_publish(const Task& task, const std::string& label) {
    return std::ranges::any_of(config_values(task.config(), "ports"), [&](const Value* entry) {
        return !is_literal_string(*entry) || entry->string_value() == label;
    });
}

// Such a service advertises the container's own address, at which the port is open without being published.
bool advertises_container_port(const Task& task, const std::string& label) {
    return std::ranges::any_of(task.services(), [&](const Service& service) {
        return service.address_mode() == "driver" && service.port_label() == label;
    });
}

}  // namespace

std::vector<ConfigError> container_config_errors(const TaskGroup& group, const Task& task) {
    std::vector<ConfigError> errors;
    if (!takes_docker_config(task.driver())) return errors;
    const auto note = [&](std::string_view key, const auto& result) {
        if (!result) errors.push_back({std::string(key), result.error().message()});
    };
    const auto check = [&](std::string_view path, const auto& rule) {
        for (const auto* value : config_values(task.config(), path))
            if (is_literal_string(*value)) note(path.substr(0, path.find('.')), rule(value->string_value()));
    };
    check("image", parse_image);
    check("volumes", parse_container_volume);
    check("work_dir", check_container_work_dir);
    check("mount.target", check_container_mount_target);
    check("mounts.target", check_container_mount_target);
    for (const auto* block : config_values(task.config(), "ulimit"))
        for (const auto& [name, value] : block->map_value().fields())
            if (is_literal_string(value)) note("ulimit", parse_container_ulimit(name, value.string_value()));
    if (has_own_network(group, task))
        check("ports", [labels = all_port_labels(group)](const std::string& entry) {
            return std::ranges::contains(labels, entry) ? Status() : unknown_container_port(entry, labels);
        });
    return errors;
}

void warn_unpublished_ports(const TaskGroup& group, std::vector<std::string>& warnings) {
    const auto has_network = [&](const Task& task) { return has_own_network(group, task); };
    const auto container = std::ranges::find_if(group.tasks(), has_network);
    if (container == group.tasks().end() || has_group_network_namespace(group)) return;
    const bool has_only_containers = std::ranges::all_of(group.tasks(), has_network);
    for (const auto* port : ports_of_networks(group.networks())) {
        // A task on the host's network can listen on the port itself, but `to` has no meaning for it.
        if (!has_only_containers && port->to() <= 0) continue;
        const auto uses_port = [&](const Task& task) {
            return may_publish(task, port->label()) || advertises_container_port(task, port->label());
        };
        if (std::ranges::none_of(group.tasks(), uses_port))
            warnings.push_back(
                fmt::format("group {0:?}: no task publishes port {1:?}, so connections to it will be "
                            "refused. Add ports = [{1:?}] to the config of task {2:?}",
                            group.name(), port->label(), container->name()));
    }
}

}  // namespace drover::model
