// SPDX-License-Identifier: Apache-2.0
// Reconciles a restored state with the machines. A snapshot rolls back what users have asked for. It cannot
// roll back which machines exist, what runs on them or what has finished, so those facts come from the
// previous state. If that lacks them, the servers wait for each node's inventory.
#pragma once
#include "proto/model/inventory.pb.h"
#include "server-lite/fsm/state_writer.h"

namespace drover::server {

// Returns true if the previous state has seen everything that happened after the snapshot.
bool continues_snapshot(const State& previous, const State& restored, uint64_t snapshot_index);
// `restored` must have its new index already. `snapshot_index` is the index at which it was saved.
void reconcile_restored(State& restored, const State& previous, uint64_t snapshot_index, int64_t time);

Status node_inventory(StateWriter& w, const model::NodeInventory& inventory);
// Ends the wait, and marks the missing nodes down.
Status restore_finish(StateWriter& w, uint64_t restore_index);

// Adjusts a node whose registration or status is about to be stored: it becomes ready only with its
// inventory.
void track_node_return(const State& state, model::Node& node);

}  // namespace drover::server
