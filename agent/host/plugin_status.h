// SPDX-License-Identifier: Apache-2.0
// The JSON of /v1/plugins, and the plugins' node attributes. Pure. Called by plugin_host.cpp.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "agent/host/plugin_host.h"

namespace drover::model {
class NodeReport;
}  // namespace drover::model

namespace drover::agent {

// {"Plugins": [...], "Drivers": {...}}
std::string to_json(const std::vector<PluginStatus>& plugins, const std::vector<DriverStatus>& drivers,
                    const PluginHostOptions& options);
// Fails if the client's driver.denylist or driver.allowlist excludes the driver.
Status check_driver_enabled(const PluginHostOptions& options, const std::string& name);
// Returns true if a plugin's failure reason is such an error.
bool is_disabled_driver(std::string_view reason);

// Reports the plugins that keep failing, and those whose statistics are stale.
void report_plugin_problems(const std::vector<PluginStatus>& plugins,
                            const std::vector<std::shared_ptr<DeviceSource>>& devices,
                            model::NodeReport& report);

using PluginVersions = std::map<std::string, std::map<std::string, std::string>>;  // by type and name
// Replaces the node's plugin version attributes.
void apply_plugin_versions(const PluginVersions& versions, model::Node& node);

}  // namespace drover::agent
