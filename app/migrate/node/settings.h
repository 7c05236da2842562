// SPDX-License-Identifier: Apache-2.0
// Checks that drover's configuration can continue what a Nomad client runs. Most mistakes come from
// directories whose defaults changed with data_dir.
#pragma once
#include "migrate/node/convert.h"

namespace drover::migrate {

// The error lists every setting to change.
Status check_node_settings(const NodeContext& node);

// Fails unless drover's state directory is apart from all other data, since going back empties it.
Status check_state_dir_apart(const agentconfig::AgentConfig& config, const std::string& nomad_state_dir);

}  // namespace drover::migrate
