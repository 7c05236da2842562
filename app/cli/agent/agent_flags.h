// SPDX-License-Identifier: Apache-2.0
// The flags of `drover agent`, as a layer of configuration over what the files say.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/framework/command.h"
#include "daemon/agent_flags.h"

namespace drover::cli {

// Parses Go-style flags (-flag value, -flag=value, --flag) into `flags` and `layer`. InvalidArgument names
// the flag.
Status parse_agent_flags(const std::vector<std::string>& args, daemon::AgentFlags& flags,
                         agentconfig::AgentConfig& layer);

// The `agent` command. Its flags are listed for help and completion; parse_agent_flags() parses them.
Command agent_command();

}  // namespace drover::cli
