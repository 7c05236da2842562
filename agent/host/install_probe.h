// SPDX-License-Identifier: Apache-2.0
// Asks an executable which plugin it is. The plugin gets its own state directory and is never configured, so
// it cannot affect the tasks of a running instance.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/host/config_schema.h"
#include "agent/host/plugin_host.h"

namespace drover::agent {

struct ProbedPlugin {
    std::string name, type, version;
    std::optional<ConfigSchema> schema;            // absent if the plugin takes no configuration
    std::optional<ConfigSchema> task_schema = {};  // of a driver that tells it before it is configured
};

// Blocks. Uses `scratch_dir` for the plugin's files. The plugin's process ends with the call or the caller.
Result<ProbedPlugin> probe_plugin(const std::string& file, const std::vector<std::string>& args,
                                  const std::string& scratch_dir, const HostLimits& limits);

}  // namespace drover::agent
