// SPDX-License-Identifier: Apache-2.0
// Keeps a broken node from consuming a batch job: it frees its capacity fastest, and so would get most of the
// work. The verdict is derived from the job's own allocations, and affects no other job. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr const char* kNodeCheckFails = "node check failing";

inline constexpr char kNodeAvoided[] = "the job keeps failing on the node";

// Returns the nodes where three of `allocs` have failed in a row, or on one device, while one has worked on
// another node. Only the job's current version counts. Jobs that may need a particular node avoid none.
std::vector<NodePtr> avoided_nodes(const State& state, const model::Job& job,
                                   const std::vector<AllocPtr>& allocs);

}  // namespace drover::server
