// SPDX-License-Identifier: Apache-2.0
#include "drivers/container/permissions.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::drivers {
namespace {

using Patterns = std::optional<std::vector<std::string>>;  // nothing: unrestricted

Patterns with_defaults(std::vector<std::string> always, const Patterns& configured) {
    if (!configured) return std::nullopt;
    always.insert(always.end(), configured->begin(), configured->end());
    return always;
}

Patterns addable_capabilities(const DockerPluginConfig& plugin) {
    if (oci::task_capabilities(plugin.allow_caps, {"all"}, {})) return std::nullopt;
    auto names = oci::task_capabilities(plugin.allow_caps, plugin.allow_caps, {});
    if (!names) return std::nullopt;  // each start reports the invalid name
    for (auto& name : *names) name = to_lower(name.substr(4));
    return std::move(*names);
}

// Returns an empty string, which removes the attribute, for an unrestricted option.
std::string pattern_list(Patterns patterns) {
    if (!patterns) return "";
    for (auto& pattern : *patterns) std::ranges::replace(pattern, ',', '?');
    const std::string list = join(*patterns, ",");
    return list.empty() ? "none" : list;
}

}  // namespace

void report_permissions(const DockerPluginConfig& plugin, const std::vector<std::string>& runtimes,
                        std::map<std::string, sdk::Attribute>& attributes) {
    const std::string prefix = "driver." + plugin.driver + ".";
    const auto allow = [&](const char* key, Patterns patterns) {
        attributes[prefix + "allowed." + key] = {pattern_list(std::move(patterns)), ""};
    };
    const auto allow_namespace = [&](const char* key, const std::vector<std::string>& patterns) {
        allow(key, plugin.allow_privileged ? Patterns()
                                           : with_defaults({"none", "private", "shareable"}, patterns));
    };
    if (plugin.allow_privileged) attributes[prefix + "privileged.enabled"] = {true, ""};
    if (plugin.volumes_enabled()) attributes[prefix + "volumes.enabled"] = {true, ""};
    if (plugin.pids_limit > 0) attributes[prefix + "max.pids_limit"] = {plugin.pids_limit, ""};

    const DockerAllowedModes modes = plugin.allowed_modes.value_or(DockerAllowedModes());
    allow("cap_add", addable_capabilities(plugin));
    allow("devices", modes.devices);
    allow("network_mode", with_defaults({"bridge", "default", "none"}, modes.network));
    allow("security_opt", modes.security_opt);
    allow_namespace("ipc_mode", modes.ipc);
    allow_namespace("pid_mode", modes.pid);
    allow_namespace("userns_mode", modes.userns);
    allow_namespace("uts_mode", modes.uts);
    auto usable = plugin.allow_runtimes;
    std::erase_if(usable, [&](const std::string& name) { return std::ranges::count(runtimes, name) == 0; });
    allow("runtime", std::move(usable));
}

}  // namespace drover::drivers
