// SPDX-License-Identifier: Apache-2.0
// A node's instance ID tells apart agents that share a node ID because a data directory was copied. It is the
// same after an agent restart, and changes with a reboot or another directory. Version 0.1.0 sends none.
#pragma once

namespace drover::model {

inline constexpr const char* kNodeInstanceAttribute = "unique.drover.instance";

}  // namespace drover::model
