// SPDX-License-Identifier: Apache-2.0
// A drain starts a replacement first if the group accepts an extra replica. The drainer marks the allocation
// with `replace_first`; the scheduler places the replacement, and stops the allocation when that is healthy.
// Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns true if the group has canaries, and nothing that only one allocation of an index may have.
bool accepts_surge(const model::TaskGroup& group);
// Returns true for a live allocation that is marked, and has no replacement yet.
bool awaits_surge(const model::Allocation& alloc);
// Returns true for a live allocation whose replacement has been placed beside it.
bool has_surged(const model::Allocation& alloc);
// Returns true if such an allocation must keep serving, because its replacement has yet to become healthy.
bool serves_until_replaced(const State& state, const AllocPtr& record);
// Returns the allocation that keeps serving for this one or for one of its predecessors, or null.
AllocPtr surged_predecessor(const State& state, const AllocRecord& record);

}  // namespace drover::server
