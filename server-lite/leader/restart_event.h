// SPDX-License-Identifier: Apache-2.0
// Translates between "the node's agent is restarting" and the node event that stores this for the next
// leader. The event has no field for its kind, so its text is a stored format. No other code may depend on
// that text.
#pragma once
#include <cstdint>

#include "proto/model/node.pb.h"

namespace drover::server {

model::NodeEvent agent_restart_event(int64_t now);
// Returns true if the agent has announced a restart, and has not registered since.
bool agent_is_restarting(const model::Node& node);

}  // namespace drover::server
