// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/restore_wait.h"

#include "model/endings.h"
#include "model/status.h"
#include "server-lite/state/restore.h"

namespace drover::server::detail {
namespace {

// Returns true if the allocation was replaced after the snapshot, and no node has reported its last
// successor.
bool successor_is_unreported(const Work& work, const PlaceWish& wish) {
    if (!wish.previous || wish.previous->brief.stop_reason != model::STOP_REPLACED_SINCE_SNAPSHOT)
        return false;
    return std::ranges::none_of(kept_allocs(work.state, *work.job, wish.name), [&](const KeptOnNode& kept) {
        return !kept.alloc->replaced() && kept.alloc->create_index() > wish.previous->brief.create_index;
    });
}

}  // namespace

RestoreWait hold_for_missing_nodes(const Work& work, Reconciled& wanted) {
    RestoreWait wait;
    if (!work.job || !waits_for_nodes(work.state) || work.job->job_modify_index() > work.state.restored)
        return wait;
    const bool batch = model::runs_to_completion(work.job->type());
    for (auto& wish : std::exchange(wanted.place, {})) {
        const bool held = batch || successor_is_unreported(work, wish);
        // A gang with unreported members looks incomplete, and would be restarted.
        wait.whole_job = wait.whole_job || batch || (held && !wish.group->gang().empty());
        (held ? wait.held : wanted.place).push_back(std::move(wish));
    }
    return wait;
}

void report_restore_wait(Work& work, const RestoreWait& wait) {
    for (const auto& wish : wait.held) {
        model::AllocationMetric metric;
        if (!work.failed.contains(wish.group->name())) {
            auto& shortage = *metric.add_shortages();
            shortage.set_what(std::string(kRestoreShortage));
            shortage.add_found(
                "missing nodes that may have run this work; see `drover operator snapshot status`");
        }
        add_failure(work, wish.group->name(), std::move(metric));
    }
}

std::string node_with_disk(const Work& work, const PlaceWish& wish) {
    const auto offered = offered_disks(work.state, *work.job, wish.name, wish.previous.get());
    if (!offered.empty() && !wish.canary) return offered.front().node->id();
    return wish.previous ? wish.previous->alloc->node_id() : std::string();
}

}  // namespace drover::server::detail
