// SPDX-License-Identifier: Apache-2.0
// Checks whether the tasks of a snapshot's jobs could start under the clients' configurations.
#pragma once
#include "migrate/snapshot/preflight.h"
#include "migrate/start/start_check.h"

namespace drover::migrate {

struct ClientSetup {
    std::string path;
    agentconfig::AgentConfig config;  // completed, as the agent would use it
    std::vector<agent::PluginBlock> plugins;
};

// Covers each live allocation, and the current version of each job that is not dead. A task is a risk if
// every configuration that may apply to it refuses it.
Status check_job_starts(const server::State& state, const std::vector<ClientSetup>& clients, Report& report);

}  // namespace drover::migrate
