// SPDX-License-Identifier: Apache-2.0
// Applies what users have asked of a batch job to the reconciler's result: holds, cancelled indexes
// and `requeue = false`. Pure.
#pragma once
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server {

using GroupAllocs = std::map<std::string, AllocSet>;
using GroupIndexes = std::map<std::string_view, std::vector<int64_t>>;

// Returns the allocations of a batch job that the reconciler must look at. Adds to `skipped` the indexes that
// need no allocation: finished and cancelled ones, whose allocations it stops, and held ones that have none.
GroupAllocs set_aside_indexes(const ReconcileInput& in, GroupIndexes& skipped, Reconciled& out);
// Returns true if the allocation belongs to the current run, and was or is being preempted or interrupted.
bool is_interrupted(const State& state, const model::Job& job, const AllocRecord& record);

namespace detail {

// Returns true if the run has ended, and therefore starts nothing without a retry.
bool has_outcome(const Work& work);
// Returns true if a user has asked for an evaluation that no scheduler has completed yet. The broker may have
// dropped it in favour of the current one.
bool is_evaluation_requested(const Work& work);
// Removes all placements of a run that has ended, unless a reschedule policy has a say. Returns true if it
// applies.
bool close_ended_run(const Work& work, Reconciled& wanted);

// Removes the replacements of preempted and interrupted allocations that are not to be requeued. Gangs that
// recover together are left to recover_gangs().
void drop_requeues(const Work& work, Reconciled& wanted);
// Removes the placements of held indexes, and counts them as queued.
void hold_placements(Work& work, Reconciled& wanted);
// Sets Allocation.earlier_attempts in the plan's placements.
void count_earlier_attempts(Work& work);

}  // namespace detail
}  // namespace drover::server
