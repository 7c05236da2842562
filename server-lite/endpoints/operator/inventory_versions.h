// SPDX-License-Identifier: Apache-2.0
// After a restore, a node can run job versions that the snapshot lacks. Many edits, such as a new count or
// priority, leave the tasks as they were. The leader finds those allocations before it proposes the
// inventory.
#pragma once
#include "proto/cluster/restore.pb.h"
#include "server-lite/endpoints/node/placement_proofs.h"

namespace drover::server {

// Returns the request's inventory without jobs and proofs. An allocation whose tasks equal those of a version
// in the snapshot names that version instead of its own, so that it is adopted, and updated in place.
model::NodeInventory resolve_job_versions(const State& state, const model::Node& node,
                                          const PlacementProofs& proofs,
                                          const cluster::InventoryRequest& request);

}  // namespace drover::server
