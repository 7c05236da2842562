// SPDX-License-Identifier: Apache-2.0
// Recovery of gangs with `recovery = "together"`. The reconciler decides about each allocation separately;
// this step revises its result for the gang as a whole. It also stops any batch gang that is over. Everything
// is derived from the allocations, so a new leader continues where the last one stopped. Pure.
#pragma once
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server::detail {

// A gang that is incomplete unless this plan places its replacements.
struct IncompleteGang {
    std::string name;
    std::string cause;       // such as "rank 2 failed"
    int64_t replace_at = 0;  // Unix ns; 0 if the replacements are due
    int64_t release_at = 0;  // Unix ns; 0 if the gang holds nothing
    int64_t deadline = 0;    // of the time limit; 0 without one, or if the gang holds nothing
    bool restarts = false;   // all members are replaced
};

// Rewrites the stops and placements in `wanted`. The job must not be stopped.
std::vector<IncompleteGang> recover_gangs(Work& work, Reconciled& wanted);

// Adds a note on the gang, and an evaluation for its next deadline. Call it after placing.
void follow_up_gang(Work& work, const IncompleteGang& gang);

}  // namespace drover::server::detail
