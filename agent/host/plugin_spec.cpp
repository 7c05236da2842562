// SPDX-License-Identifier: Apache-2.0
// Computes what a PluginSupervisor is to run. Declared in plugin_supervisor.h.
#include <unistd.h>

#include "agent/host/plugin_setup.h"
#include "agent/host/plugin_supervisor.h"
#include "base/files.h"

namespace drover::agent {

PluginSupervisor::Spec absent_plugin_spec(const PluginHostOptions& options, const std::string& key) {
    PluginSupervisor::Spec spec;
    spec.key = key;
    spec.dir = join_path(options.state_dir + "/plugins", key);
    if (!options.cgroup_parent.empty()) spec.cgroup = join_path(options.cgroup_parent, "plugins/" + key);
    return spec;
}

PluginSupervisor::Spec plugin_spec(const PluginHostOptions& options, const FoundPlugin& plugin) {
    auto spec = absent_plugin_spec(options, plugin.key);
    spec.file = plugin.file;
    spec.bundled = plugin.bundled;
    if (plugin.block) {
        spec.args = plugin.block->args;
        spec.config = plugin.block->config;
        spec.config_places = plugin.block->config_places;
    }
    spec.agent = agent_config(options);
    spec.env = plugin_environment(options, scrubbed_environment(environ), spec.dir);
    return spec;
}

}  // namespace drover::agent
