// SPDX-License-Identifier: Apache-2.0
// Serializes an allocation with everything that its client needs to run it.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// A response stops adding allocations at this size. Each allocation includes its whole job, and gRPC messages
// are limited to 64 MiB.
inline constexpr size_t kClientAllocsBytes = 8 << 20;

// Returns a serialized model::Allocation. `caller_node_id` is the authenticated node's ID, or empty.
std::string client_alloc(const State& state, const AllocRecord& record, std::string_view caller_node_id);

}  // namespace drover::server
