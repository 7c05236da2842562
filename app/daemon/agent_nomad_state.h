// SPDX-License-Identifier: Apache-2.0
// Keeps an agent from starting on Nomad's state, which drover cannot read and must not change.
#pragma once
#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::daemon {

// Returns FailedPrecondition if the configured directories belong to a Nomad client or server. It changes
// nothing on disk. Call it before the agent writes anything, including its log file.
Status check_no_nomad_state(const agentconfig::AgentConfig& config);

}  // namespace drover::daemon
