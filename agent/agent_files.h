// SPDX-License-Identifier: Apache-2.0
// Tells drivers which files belong to the agent, so that they hide them from tasks (base/hidden_paths.h).
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::agent {

// Hides `config_paths`, and the keys, logs and data directories named in `config`, from tasks that start
// afterwards. The caller must hold the lock on the client's state directory.
Status hide_agent_files(const agentconfig::AgentConfig& config, const std::string& data_dir,
                        std::vector<std::string> config_paths);

}  // namespace drover::agent
