// SPDX-License-Identifier: Apache-2.0
// Puts a new executable in place under a running agent, and keeps it only if it works.
#pragma once
#include <atomic>

#include "agent/host/guarded_driver.h"
#include "agent/host/install_plan.h"
#include "agent/host/plugin_supervisor.h"

namespace drover::agent {

struct InstallTrial {
    const PluginDirectory& directory;
    std::string staged_file;
    PluginSupervisor& supervisor;
    PluginSupervisor::Spec spec;
    GuardedDriver* driver;  // null for a device plugin
    int64_t ready_ns;       // from the plugin's configuration to its fingerprint, health and task recovery
    int64_t verdict_ns;     // how long the host withholds a failed WaitTask, in case the plugin is exiting
    const std::atomic<bool>& cancelled;
};

// Replaces the file and the process, and commits once the plugin is ready and has recovered all tasks.
// Otherwise restores the old file and launches it. Blocks, so it must not run on the host's io_context.
Status run_install_trial(const InstallTrial& trial, InstallOutcome& outcome);

}  // namespace drover::agent
