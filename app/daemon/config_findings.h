// SPDX-License-Identifier: Apache-2.0
// Finds what would keep an agent's configuration from working, without using the network.
#pragma once
#include <string>
#include <vector>

#include "proto/agent/config.pb.h"

namespace drover::daemon {

struct ConfigFindings {
    std::vector<std::string> errors;
    // Includes missing files and interfaces, since the configuration may be meant for another machine.
    std::vector<std::string> warnings;
};

// `config` is the result of merging all files over the defaults.
ConfigFindings find_config_problems(agentconfig::AgentConfig config);

}  // namespace drover::daemon
