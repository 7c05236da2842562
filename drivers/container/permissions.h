// SPDX-License-Identifier: Apache-2.0
// Reports what the plugin's configuration allows as node attributes, so that the scheduler keeps tasks that
// container_spec() would refuse off the node. lib/model/plugin_permissions.h reads them.
#pragma once
#include "drivers/container/docker_config.h"
#include "drover/types.h"

namespace drover::drivers {

// `runtimes` are the runtimes that the node has.
void report_permissions(const DockerPluginConfig& plugin, const std::vector<std::string>& runtimes,
                        std::map<std::string, sdk::Attribute>& attributes);

}  // namespace drover::drivers
