// SPDX-License-Identifier: Apache-2.0
#include "model/plugin_permissions.h"

#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <array>

#include "base/strings.h"
#include "model/config_values.h"
#include "model/image_tasks.h"

namespace drover::model {
namespace {

// An option whose values must match the patterns in the attribute `driver.NAME.allowed.<top-level key>`.
struct ListedOption {
    std::string_view path, setting;
};

constexpr auto kListedOptions = std::to_array<ListedOption>({
    {"cap_add", "allow_caps"},
    {"devices.host_path", "allowed_modes.devices"},
    {"ipc_mode", "allowed_modes.ipc"},
    {"network_mode", "allowed_modes.network"},
    {"pid_mode", "allowed_modes.pid"},
    {"runtime", "allow_runtimes"},
    {"security_opt", "allowed_modes.security_opt"},
    {"userns_mode", "allowed_modes.userns"},
    {"uts_mode", "allowed_modes.uts"},
});

// Returns the scalars at `path` as strings, except for empty and interpolated ones.
std::vector<std::string> literal_values(const MapValue& config, std::string_view path) {
    std::vector<std::string> literals;
    for (const auto* value : config_values(config, path)) {
        std::string text = value->string_value();
        if (value->has_bool_value()) text = value->bool_value() ? "true" : "false";
        if (value->has_int_value()) text = std::to_string(value->int_value());
        if (!text.empty() && text.find("${") == std::string::npos && text.find("%{") == std::string::npos)
            literals.push_back(std::move(text));
    }
    return literals;
}

bool has_literal(const MapValue& config, std::string_view path, std::string_view wanted) {
    return std::ranges::count(literal_values(config, path), wanted) > 0;
}

// Returns true if the option is absent, or certain to have this value.
bool is_absent_or(const MapValue& config, std::string_view path, std::string_view value) {
    return config_values(config, path).empty() || has_literal(config, path, value);
}

bool needs_host_volumes(std::string_view source) {
    return source.starts_with('/') || source == "." || source == "./" || source == ".." || source == "../";
}

class PermissionCheck {
 public:
    PermissionCheck(const Task& task, const Node& node) : task_(task), config_(task.config()), node_(node) {}

    bool is_oci() const { return task_.driver() == kOciDriver || attribute("served_by") != nullptr; }
    // Plugins report this attribute since 0.3.0, which also added named volumes to oci.
    bool reports_permissions() const { return attribute("allowed.runtime") != nullptr; }

    const std::string* attribute(std::string_view name) const {
        const auto found = node_.attributes().find(fmt::format("driver.{}.{}", task_.driver(), name));
        return found == node_.attributes().end() ? nullptr : &found->second;
    }

    std::string run() {
        if (!reports_permissions())
            return is_oci() && uses_named_volumes() ? "oci plugin lacks named volumes; upgrade the client"
                                                    : "";
        if (has_literal(config_, "privileged", "true") && attribute("privileged.enabled") == nullptr)
            refuse("privileged", "true", "allow_privileged");
        for (const auto& option : kListedOptions) check_listed(option);
        check_limits();
        if (attribute("volumes.enabled") == nullptr) check_mounts();
        if (refusal_.empty() && is_oci() && attribute("init") == nullptr &&
            has_literal(config_, "init", "true") && is_absent_or(config_, "pid_mode", "private"))
            return "missing init program; install tini on the node";
        return refusal_;
    }

 private:
    void refuse(std::string_view key, std::string_view value, std::string_view setting) {
        constexpr size_t kShownBytesMax = 100;
        if (!refusal_.empty()) return;
        refusal_ =
            fmt::format("{} plugin does not allow {} = {:?} (see its {})",
                        is_oci() ? kOciDriver : kDockerDriver, key, value.substr(0, kShownBytesMax), setting);
    }

    bool uses_named_volumes() const {
        for (const char* key : {"mount", "mounts"})
            for (const auto* mount : config_values(config_, key))
                if (is_absent_or(mount->map_value(), "type", "volume")) return true;
        return !literal_values(config_, "volume_driver").empty();
    }

    void check_listed(const ListedOption& option) {
        const auto key = option.path.substr(0, option.path.find('.'));
        const auto* allowed = attribute(fmt::format("allowed.{}", key));
        if (allowed == nullptr) return;
        const auto patterns = split(*allowed, ',');
        for (const auto& written : literal_values(config_, option.path)) {
            std::string value = key == "cap_add" ? to_lower(trim(written)) : written;
            if (key == "cap_add" && value.starts_with("cap_")) value.erase(0, 4);
            const auto matches = [&](const std::string& pattern) {
                return ::fnmatch(pattern.c_str(), value.c_str(), 0) == 0;
            };
            if (std::ranges::none_of(patterns, matches)) refuse(key, written, option.setting);
        }
    }

    void check_limits() {
        if (const auto* most = attribute("max.pids_limit"))
            for (const auto& value : literal_values(config_, "pids_limit"))
                if (parse_int(value).value_or(0) > parse_int(*most).value_or(INT64_MAX))
                    refuse("pids_limit", value, "pids_limit");
        if (const auto* least = attribute("min.oom_score_adj"))
            for (const auto& value : literal_values(config_, "oom_score_adj"))
                if (parse_int(value).value_or(INT64_MAX) < parse_int(*least).value_or(INT64_MIN))
                    refuse("oom_score_adj", value, "allow_privileged");
    }

    // Applies to a node without volumes.enabled.
    void check_mounts() {
        constexpr std::string_view kSetting = "volumes.enabled";
        const bool unprivileged = is_absent_or(config_, "privileged", "false");
        for (const auto& volume : literal_values(config_, "volumes")) {
            const auto parts = split(volume, ':');
            const bool shared = parts.size() > 2 && parts[2].find("shared") != std::string::npos;
            if (needs_host_volumes(parts[0]) || (shared && unprivileged)) refuse("volumes", volume, kSetting);
        }
        for (const std::string key : {"mount", "mounts"}) {
            for (const auto& source : literal_values(config_, key + ".source"))
                if (needs_host_volumes(source)) refuse(key + ".source", source, kSetting);
            const auto propagation = key + ".bind_options.propagation";
            for (const auto& mode : literal_values(config_, propagation))
                if (mode.ends_with("shared") && unprivileged) refuse(propagation, mode, kSetting);
        }
        // A daemon's volumes are shared by all namespaces. An unused volume_driver is harmless.
        if (is_oci()) return;
        for (const auto& driver : literal_values(config_, "volume_driver"))
            if (!config_values(config_, "volumes").empty()) refuse("volume_driver", driver, kSetting);
        for (const std::string key : {"mount", "mounts"})
            for (const auto* mount : config_values(config_, key))
                if (is_absent_or(mount->map_value(), "type", "volume"))
                    refuse(key + ".type", "volume", kSetting);
    }

    const Task& task_;
    const MapValue& config_;
    const Node& node_;
    std::string refusal_;
};

}  // namespace

std::string plugin_refusal(const Task& task, const Node& node) {
    // The scheduler reports a missing driver as such.
    if (!takes_docker_config(task.driver()) || !node.attributes().contains("driver." + task.driver()))
        return {};
    return PermissionCheck(task, node).run();
}

bool publishes_from_ipv4_bridge(const TaskGroup& group, const Task& task, std::string_view label,
                                const Node& node) {
    if (!takes_docker_config(task.driver()) || !has_literal(task.config(), "ports", label)) return false;
    const PermissionCheck check(task, node);
    if (!check.is_oci() || !check.reports_permissions() || check.attribute("bridge_ipv6") != nullptr)
        return false;
    const auto mode = container_network_mode(task);
    const std::string group_mode = group.networks().empty() ? "" : group.networks(0).mode();
    return mode == "bridge" || mode == "default" ||
           (mode.empty() && (group_mode.empty() || group_mode == "host"));
}

}  // namespace drover::model
