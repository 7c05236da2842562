// SPDX-License-Identifier: Apache-2.0
// Reads an agent's configuration, for `drover agent` and `drover doctor`.
#pragma once
#include "agent/options.h"
#include "base/result.h"
#include "daemon/agent_flags.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {

// Merges the files, then `layer`, over the defaults, and validates and completes the result. `files` receives
// the files that were read, and `unenforced` the protection_problems().
Result<agentconfig::AgentConfig> read_config(const AgentFlags& flags, const agentconfig::AgentConfig& layer,
                                             std::vector<std::string>& files,
                                             std::vector<std::string>& unenforced);

std::vector<agent::PluginBlock> plugin_blocks(const agentconfig::AgentConfig& config,
                                              const std::vector<std::string>& files);

}  // namespace drover::daemon
