// SPDX-License-Identifier: Apache-2.0
// The node attributes plugins.driver.NAME.version and plugins.device.NAME.version.
#pragma once
#include <fmt/format.h>

#include <optional>
#include <string>
#include <string_view>

namespace drover::model {

inline constexpr std::string_view kUnknownPluginVersion = "unknown";

struct PluginIdentity {
    std::string_view type, name;
};

inline std::string plugin_version_attribute(std::string_view type, std::string_view name) {
    return fmt::format("plugins.{}.{}.version", type, name);
}

// Returns nullopt for any other attribute. The name points into `key`.
inline std::optional<PluginIdentity> parse_plugin_version_attribute(std::string_view key) {
    constexpr std::string_view kPrefix = "plugins.", kSuffix = ".version";
    if (!key.starts_with(kPrefix)) return std::nullopt;
    key.remove_prefix(kPrefix.size());
    if (!key.ends_with(kSuffix)) return std::nullopt;
    key.remove_suffix(kSuffix.size());
    const size_t dot = key.find('.');
    const auto type = key.substr(0, dot);
    if (dot == key.npos || (type != "driver" && type != "device")) return std::nullopt;
    return PluginIdentity{type, key.substr(dot + 1)};
}

}  // namespace drover::model
