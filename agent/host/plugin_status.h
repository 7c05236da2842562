// SPDX-License-Identifier: Apache-2.0
// The JSON of /v1/plugins. Pure. Called by plugin_host.cpp.
#pragma once
#include <string>
#include <vector>

#include "agent/host/plugin_host.h"

namespace drover::agent {

// {"Plugins": [...], "Drivers": {...}}
std::string to_json(const std::vector<PluginStatus>& plugins, const std::vector<DriverStatus>& drivers,
                    const PluginHostOptions& options);
// Fails if the client's driver.denylist or driver.allowlist excludes the driver.
Status check_driver_enabled(const PluginHostOptions& options, const std::string& name);
// Returns true if a plugin's failure reason is such an error.
bool is_disabled_driver(std::string_view reason);

}  // namespace drover::agent
