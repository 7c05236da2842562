// SPDX-License-Identifier: Apache-2.0
// `drover migrate back`: prepares a node for Nomad to start on its own, unchanged state.
#pragma once
#include "agent/common/identity.h"
#include "agent/options.h"
#include "proto/agent/config.pb.h"

namespace drover::migrate {

struct ReturnOptions {
    std::vector<agent::PluginBlock> plugins;
    bool force = false;  // go back even if a task might then run twice
    // Tells the servers, before the first change. An error keeps the node where it is.
    std::function<Status(const agent::Identity&)> announce;
};

// Returns the IDs of the tasks that were stopped. `config` has all directories filled in. Can be killed and
// repeated.
Result<std::vector<std::string>> return_node(const agentconfig::AgentConfig& config,
                                             const ReturnOptions& options);

}  // namespace drover::migrate
