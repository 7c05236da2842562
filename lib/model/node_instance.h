// SPDX-License-Identifier: Apache-2.0
// The node attribute with the agent's instance ID, which distinguishes agents that share a node ID because a
// data directory was copied. The instance ID survives an agent restart, but changes with a reboot or a
// different data directory. drover 0.1.0 does not set it.
#pragma once

namespace drover::model {

inline constexpr const char* kNodeInstanceAttribute = "unique.drover.instance";

}  // namespace drover::model
