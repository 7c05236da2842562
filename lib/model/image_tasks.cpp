// SPDX-License-Identifier: Apache-2.0
#include "model/image_tasks.h"

#include <fmt/format.h>

#include "base/docker_daemon.h"
#include "base/strings.h"
#include "model/config_values.h"

namespace drover::model {
namespace {

void check_daemon_option(const DaemonOption& option, const MapValue& config,
                         std::vector<std::string>& found) {
    for (const auto* value : config_values(config, option.key)) {
        const auto& text = value->string_value();
        // A trailing variable cannot make "container:${name}" portable.
        const auto variable = std::min(text.find("${"), text.find("%{"));
        const auto may_become = [&](std::string_view portable) {
            return !portable.empty() && portable.starts_with(text.substr(0, variable));
        };
        if (variable != std::string::npos && std::ranges::any_of(option.portable, may_become)) continue;
        if (needs_docker_daemon(option.key, text))
            found.push_back(fmt::format("{} = {:?}", option.key, text));
        else if (value->bool_value() || value->int_value() != 0 || !value->map_value().fields().empty())
            found.emplace_back(option.key);
    }
}

void check_socket_mounts(const MapValue& config, std::vector<std::string>& found) {
    const auto check = [&](std::string_view key, const Value& value) {
        const auto& text = value.string_value();
        if (is_docker_socket(text.substr(0, text.find(':'))))
            found.push_back(fmt::format("{} = {:?}", key, text));
    };
    for (const auto* volume : config_values(config, "volumes")) check("volumes", *volume);
    for (const std::string key : {"mount", "mounts"})
        for (const auto* mount : config_values(config, key))
            for (const auto* source : config_values(mount->map_value(), "source"))
                check(key + ".source", *source);
}

}  // namespace

std::vector<std::string> docker_daemon_options(const MapValue& config) {
    std::vector<std::string> found;
    for (const auto& option : kDaemonOptions) check_daemon_option(option, config, found);
    check_socket_mounts(config, found);
    return found;
}

int64_t raised_memory_limit(const Task& task, bool has_memory_max) {
    if (!takes_docker_config(task.driver())) return 0;
    const int64_t memory_max = has_memory_max ? task.resources().memory_max_mb() : 0;
    for (const auto* value : config_values(task.config(), "memory_hard_limit")) {
        const int64_t limit = parse_int(value->string_value()).value_or(value->int_value());
        if (memory_max >= 0 && limit > std::max(task.resources().memory_mb(), memory_max)) return limit;
    }
    return 0;
}

std::string_view container_network_mode(const Task& task) {
    const auto values = config_values(task.config(), "network_mode");
    if (!takes_docker_config(task.driver()) || values.empty()) return {};
    return values.front()->string_value();
}

std::string prefetch_attribute(std::string_view driver) {
    return fmt::format("driver.{}.prefetch", driver);
}

MapValue prefetch_config(const Task& task, const Node& node) {
    MapValue config;
    const auto keys = node.attributes().find(prefetch_attribute(task.driver()));
    if (keys == node.attributes().end()) return config;
    for (const auto& key : split(keys->second, ','))
        if (const auto found = task.config().fields().find(key); found != task.config().fields().end())
            (*config.mutable_fields())[key] = found->second;
    return config;
}

bool has_interpolation(const MapValue& config) {
    return std::ranges::any_of(config.fields(), [](const auto& field) {
        return field.first.find("${") != std::string::npos || has_interpolation(field.second);
    });
}

bool has_interpolation(const Value& value) {
    return value.string_value().find("${") != std::string::npos || has_interpolation(value.map_value()) ||
           std::ranges::any_of(value.list_value().values(),
                               [](const Value& one) { return has_interpolation(one); });
}

bool has_runtime_variables(const Task& task) {
    return !task.secrets().empty() || task.has_vault() || task.identity().env() ||
           std::ranges::any_of(task.identities(), &WorkloadIdentity::env) ||
           std::ranges::any_of(task.templates(), &Template::envvars);
}

}  // namespace drover::model
