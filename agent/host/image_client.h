// SPDX-License-Identifier: Apache-2.0
// Sends the commands in base/image_commands.h to the oci driver. Both functions return FailedPrecondition if
// the node has no such driver.
#pragma once
#include <chrono>

#include "agent/host/plugin_host.h"

namespace drover::agent {

// Returns the command's output. Blocks, so do not call it on the agent's own threads.
Result<std::string> run_image_command(PluginHost& plugins, std::vector<std::string> command,
                                      std::chrono::seconds timeout);
Result<std::unique_ptr<ports::ExecSession>> stream_image_command(PluginHost& plugins,
                                                                 std::vector<std::string> command);

}  // namespace drover::agent
