// SPDX-License-Identifier: Apache-2.0
// Names the file that marks a client as able to go back to Nomad.
#pragma once

namespace drover::model {

// An empty file beside client-id. `drover migrate node` creates it, and the agent removes it when it learns
// that the cluster has been released. While it exists, the agent collects no allocation.
inline constexpr const char* kMigrationHoldFile = "migration-hold";

}  // namespace drover::model
