// SPDX-License-Identifier: Apache-2.0
// Checks the `plugin` blocks of a client's configuration, for `config validate`.
#pragma once
#include "daemon/config_findings.h"

namespace drover::daemon {

// Checks the blocks of bundled plugins against their schemas. Each plugin is launched but never configured,
// so it cannot affect a running agent's tasks. External plugins are only looked for.
void check_plugin_blocks(agentconfig::AgentConfig config, const std::vector<std::string>& files,
                         ConfigFindings& findings);

}  // namespace drover::daemon
