// SPDX-License-Identifier: Apache-2.0
// Arrays: batch groups with `max_concurrent`. Elements that wait for the limit have no allocation and no
// blocked evaluation; the end of each running element triggers an evaluation (broker/client_updates.cpp).
// Pure.
#pragma once
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server {

// Returns how many of the job's allocations are queued beyond their groups' limits.
int64_t held_by_array_limit(const State& state, const model::Job& job);
int64_t held_by_array_limit(const State& state, const model::Job& job, const model::TaskGroup& group);

namespace detail {
// Removes the placements from `wanted` that would exceed a limit, and counts them as queued.
void limit_arrays(Work& work, Reconciled& wanted);
}  // namespace detail

}  // namespace drover::server
