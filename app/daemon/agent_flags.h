// SPDX-License-Identifier: Apache-2.0
// The flags of `drover agent` that have no configuration key.
#pragma once
#include <string>
#include <vector>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::daemon {

struct AgentFlags {
    bool dev = false;
    bool help = false;
    bool stop_tasks = false;
    std::vector<std::string> config_paths;
    std::string intro_token;
    bool dev_connect = false, dev_consul = false, dev_vault = false;  // each implies `dev`
};

}  // namespace drover::daemon
