// SPDX-License-Identifier: Apache-2.0
// The flags of `drover agent`, as a layer of configuration over what the files say.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/framework/command.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::cli {

struct AgentFlags {
    bool dev = false;
    bool help = false;
    std::vector<std::string> config_paths;
    std::string intro_token;
    bool dev_connect = false, dev_consul = false, dev_vault = false;  // each implies `dev`
};

// Parses Go-style flags (-flag value, -flag=value, --flag) into `flags` and `layer`. InvalidArgument names
// the flag.
Status parse_agent_flags(const std::vector<std::string>& args, AgentFlags& flags,
                         agentconfig::AgentConfig& layer);

// The `agent` command. Its flags are listed for help and completion; parse_agent_flags() parses them.
Command agent_command();

}  // namespace drover::cli
