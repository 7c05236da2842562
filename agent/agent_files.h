// SPDX-License-Identifier: Apache-2.0
// Protects the agent's files from tasks (base/hidden_paths.h), and from the cleanup of -dev mode.
#pragma once
#include <string>
#include <vector>

#include "agent/options.h"
#include "base/result.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

// Returns `paths` and the `data_root` of the oci and microvm plugins, if set.
std::vector<std::string> with_data_root(std::vector<std::string> paths,
                                        const agentconfig::AgentConfig& config);

// Hides `config_paths`, and the keys, logs and data directories named in `config`, from tasks that start
// afterwards. The caller must hold the lock on the client's state directory.
Status hide_agent_files(const agentconfig::AgentConfig& config, const std::string& data_dir,
                        std::vector<std::string> config_paths);

// Fails in -dev mode if the directories that it removes at its end hold another agent's files.
Status check_dev_directories(const ClientOptions& options, const agentconfig::Client& client);
void remove_dev_directories(const agentconfig::Client& client);

}  // namespace drover::agent
