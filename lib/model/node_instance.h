// SPDX-License-Identifier: Apache-2.0
// Defines the node attribute that holds the agent's instance ID. If a data directory is copied, two agents
// share a node ID, and the instance ID tells them apart. It survives an agent restart, but changes with a
// reboot or a different data directory. drover 0.1.0 does not set the attribute.
#pragma once

namespace drover::model {

inline constexpr const char* kNodeInstanceAttribute = "unique.drover.instance";

// A status in Node.UpdateStatus that is never stored: the registered instance is starting again.
inline constexpr char kAgentRestarting[] = "restarting";

}  // namespace drover::model
