// SPDX-License-Identifier: Apache-2.0
// The checks of `plugin install` that precede any change. They run in the agent or, if it is stopped, in the
// command.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "agent/host/installed_plugins.h"
#include "agent/host/plugin_host.h"

namespace drover::agent {

// A new plugin in a PluginDirectory's staging area.
struct InstallRequest {
    std::string file_name, sha256, source;
};

struct InstallOutcome {
    PluginPin pin;
    std::string replaced_version;  // empty if there was none, or if it is unknown
    bool replaced = false;
    std::string block_label;  // the label to configure the plugin with; empty if it already has a block
    size_t recovered_tasks = 0;
    std::string problem;  // why the started plugin is of no use on this node yet; usually empty
};

// Returns true if `name` is safe as a file name in plugin_dir.
bool is_plugin_file_name(std::string_view name);

// Chooses the file name of the plugin `name`, so that it replaces the file that provides that plugin now, and
// keeps its block. `known` has the plugins whose names are known.
Result<std::string> choose_plugin_file(const PluginHostOptions& options,
                                       const std::vector<PluginStatus>& known, const std::string& type,
                                       const std::string& name, const std::string& source_name);

// Verifies the checksum, probes the plugin and validates its block. Returns the outcome to expect.
Result<InstallOutcome> plan_install(const PluginDirectory& directory, const InstallRequest& request,
                                    const PluginHostOptions& options, std::vector<PluginStatus> running);

// Installs a plugin without starting it.
Result<InstallOutcome> install_without_agent(const PluginDirectory& directory, const InstallRequest& request,
                                             const PluginHostOptions& options);

}  // namespace drover::agent
