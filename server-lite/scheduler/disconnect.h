// SPDX-License-Identifier: Apache-2.0
// What a group's `disconnect` block means for an allocation whose node is not heard of, and comes back. For
// the schedulers, and for the leader when heartbeats are missed. Pure.
#pragma once
#include <optional>

#include "server-lite/state/state.h"

namespace drover::server {

bool is_unknown(const model::Allocation& alloc);
// When its client status became what it is; `now` for one that is only about to become unknown or lost.
int64_t disconnected_since(const model::Allocation& alloc, int64_t now);

// When it is given up; empty: never, for it must not be replaced.
std::optional<int64_t> disconnect_deadline(const AllocRecord& record, int64_t now);
// Whether it is taken to run on there, where nobody knows, and is not lost.
bool survives_disconnect(const AllocRecord& record, const model::Node* node, int64_t now);
// Whether the node is only "disconnected" when it misses its heartbeats, and not "down".
bool awaits_reconnect(const State& state, const model::Node& node, int64_t now);

// When the client of a lost allocation has surely stopped it (stop_on_client_after); 0: it does not stop it.
int64_t stopped_by_client_at(const AllocRecord& record, int64_t now);

// Which of two that run under one name stays, by `reconcile` of the original's group.
bool original_wins(const AllocRecord& original, const AllocRecord& replacement);

}  // namespace drover::server
