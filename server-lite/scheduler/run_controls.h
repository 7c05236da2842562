// SPDX-License-Identifier: Apache-2.0
// Applies what users have asked of a batch job to the reconciler's result: holds, cancelled indexes
// and `requeue = false`. Pure.
#pragma once
#include "server-lite/scheduler/reconcile.h"
#include "server-lite/scheduler/scheduler.h"

namespace drover::server {

// Adds to `skipped` the group's cancelled indexes, and the held ones that have no allocation, so that the
// reconciler turns to the others. Stops the allocations of cancelled indexes, and removes them from `allocs`.
void set_aside_indexes(const ReconcileInput& in, const model::TaskGroup& group, AllocSet& allocs,
                       std::vector<int64_t>& skipped, Reconciled& out);

namespace detail {

// Removes the replacements of preempted and interrupted allocations that are not to be requeued. Gangs that
// recover together are left to recover_gangs().
void drop_requeues(const Work& work, Reconciled& wanted);
// Removes the placements of held indexes, and counts them as queued.
void hold_placements(Work& work, Reconciled& wanted);

}  // namespace detail
}  // namespace drover::server
