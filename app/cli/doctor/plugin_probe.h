// SPDX-License-Identifier: Apache-2.0
// Runs private instances of the bundled plugins to get their fingerprints and try tasks. They get a temporary
// state directory and cgroup, so they know nothing of an agent's plugins and tasks. External plugins are not
// launched, since a second instance might take over or clean up the tasks of the first.
#pragma once
#include <optional>

#include "agent/host/plugin_host.h"
#include "cli/doctor/checks.h"

namespace drover::cli::doctor {

struct PluginProbe {
    std::optional<Error> cgroup_refusal;
    std::vector<agent::PluginStatus> plugins;
    std::map<std::string, agent::DriverStatus> drivers;
    std::map<std::string, Result<std::string>> trial_tasks;                     // by driver
    std::map<std::string, std::vector<std::string>> unknown_cgconfig_settings;  // by file
    std::vector<sdk::DeviceGroup> devices;
    std::vector<std::string> external_files;
    std::vector<std::string> discovery_warnings;
    std::string unreadable_dir;  // plugin_dir, if this user cannot list it
};

// Removes what it created before it returns, and defers termination signals until then.
Result<PluginProbe> probe_plugins(const Host& host, Report& report);

}  // namespace drover::cli::doctor
