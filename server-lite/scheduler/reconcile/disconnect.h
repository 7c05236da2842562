// SPDX-License-Identifier: Apache-2.0
// Applies a group's `disconnect` block to allocations whose node misses heartbeats or reconnects. Used by the
// schedulers and by the leader's heartbeat timers. Pure.
#pragma once
#include <optional>

#include "server-lite/state/state.h"

namespace drover::server {

class Fallback;

bool is_unknown(const model::Allocation& alloc);
// Returns when the allocation became unknown or lost, or `now` if it has not yet.
int64_t disconnected_since(const model::Allocation& alloc, int64_t now);

// Returns the time at which a disconnected allocation counts as lost, or nullopt if its group sets
// `disconnect.replace = false`.
std::optional<int64_t> disconnect_deadline(const AllocRecord& record, int64_t now);
// Whether the allocation is presumed to be still running on its unreachable node, rather than lost.
bool survives_disconnect(const AllocRecord& record, const model::Node* node, int64_t now);
// Returns when `lost_after` ends for an allocation on a node that is cut off.
int64_t given_up_at(const AllocRecord& record, const model::Node& silent);

// Whether `wait_until_lost` presumes that the allocation runs on even if the servers stop it, because its
// node has not been silent for `lost_after`.
bool stop_awaits_node(const AllocRecord& record, const model::Node* node, int64_t now);
// Whether missed heartbeats make the node "disconnected" rather than "down".
bool awaits_reconnect(const State& state, const model::Node& node, int64_t now);

// Returns the time by which a disconnected client will have stopped the allocation on its own. Returns 0 if
// the group does not set `stop_on_client_after`, or if the client has reported since the loss.
int64_t stopped_by_client_at(const AllocRecord& record, int64_t now);
// Returns true if the allocation is stopped, but may still run, and no other one of its index may start yet.
bool delays_successor(const State& state, const AllocRecord& record, int64_t now);

// Chooses between a reconnected allocation and its replacement. If only one has a process, that one wins.
// Otherwise the `reconcile` setting of the original's group decides.
bool original_wins(const AllocRecord& original, const AllocRecord& replacement, const Fallback& fallback);

// Returns true for an allocation that was disconnected, has failed, and awaits a replacement.
bool has_failed_since_return(const model::Allocation& alloc);
// Returns true if `other`, which has the same name, already takes the place of such an allocation.
bool supersedes(const model::Allocation& other, const model::Allocation& failed);

// Returns true if the allocation's node is cut off, or has not reported on it since it was.
bool is_out_of_contact(const State& state, const model::Allocation& alloc);
// Returns true if `other` has taken the place of `back`, a reconnected allocation of the same name.
bool competes(const State& state, const model::Allocation& other, const model::Allocation& back);

}  // namespace drover::server
