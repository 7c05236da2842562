// SPDX-License-Identifier: Apache-2.0
// Finds the tasks and settings that would not survive a move.
#pragma once
#include "migrate/snapshot/report.h"
#include "proto/agent/config.pb.h"
#include "server-lite/state/state.h"

namespace drover::migrate {

struct NamedConfig {
    std::string path;
    agentconfig::AgentConfig config;  // one Nomad agent's, merged over the defaults
};

std::string job_label(const model::Job& job);  // begins a finding

// Adds the findings for an imported state to `report`. `configs` may be empty.
void run_preflight(const server::State& state, const std::vector<NamedConfig>& configs, Report& report);

}  // namespace drover::migrate
