// SPDX-License-Identifier: Apache-2.0
// Holds back placements after a restore while a missing node may be running, or may have finished, the same
// work.
#pragma once
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server::detail {

struct RestoreWait {
    std::vector<PlaceWish> held;
    bool whole_job = false;  // the evaluation must change nothing else either
    int64_t review_at = 0;   // when some of them stop waiting, even if nodes are still missing
};

// Moves the placements that must wait out of `wanted`.
RestoreWait hold_for_missing_nodes(const Work& work, Reconciled& wanted);
// Records them as failed, which blocks the evaluation. Call it after the other placements.
void report_restore_wait(Work& work, const RestoreWait& wait);

// Returns the node that has the newest data for a sticky disk, or "".
std::string node_with_disk(const Work& work, const PlaceWish& wish);

}  // namespace drover::server::detail
