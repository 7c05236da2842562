// SPDX-License-Identifier: Apache-2.0
// An allocation as its client gets it: with all that it takes to run it.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Where an answer with such allocations ends: each brings its whole job, and gRPC takes 64 MiB.
inline constexpr size_t kClientAllocsBytes = 8 << 20;

// A serialized model::Allocation. `asker` is the node that has proved itself; empty: none has.
std::string client_alloc(const State& state, const AllocRecord& record, std::string_view asker);

}  // namespace drover::server
