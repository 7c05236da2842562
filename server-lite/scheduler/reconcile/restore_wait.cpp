// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/restore_wait.h"

#include "base/clock.h"
#include "model/endings.h"
#include "model/shortages.h"
#include "model/status.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/state/restore.h"

namespace drover::server::detail {
namespace {

// How long a replica that the snapshot has not placed waits for a node that may be running it. Placing it
// twice only restarts it, so a dead node must not keep it down for the whole wait.
constexpr int64_t kUnplacedReplicaWaitNs = kMinute;

// Returns true if the predecessor's node is missing. The lost servers may have replaced that allocation
// already, and a new successor could not start before the node reports.
bool predecessor_is_unreported(const State& state, const PlaceWish& wish) {
    if (!wish.previous || wish.previous->brief.client_terminal) return false;
    const auto node = state.node(wish.previous->brief.node_id);
    return node && node->restore().awaited();
}

// Returns the reported allocations that followed the wish's predecessor, and had no successor themselves.
std::vector<KeptOnNode> last_successors(const Work& work, const PlaceWish& wish) {
    auto kept = kept_allocs(work.state, *work.job, wish.name);
    std::erase_if(kept, [&](const KeptOnNode& one) {
        return one.alloc->replaced() || one.alloc->create_index() <= wish.previous->brief.create_index;
    });
    return kept;
}

bool successor_is_reported(const Work& work, const PlaceWish& wish) {
    return !last_successors(work, wish).empty();
}

// Returns true if the replica has no allocation, or one that has ended without a known successor.
bool was_unplaced(const Work& work, const PlaceWish& wish) {
    if (wish.canary) return false;
    if (!wish.previous) return true;
    const auto& ended = wish.previous->brief;
    // If they have all ended, the lost servers may have started the replica anew, without naming a
    // predecessor.
    if (const auto successors = last_successors(work, wish); !successors.empty())
        return std::ranges::all_of(successors, [](const KeptOnNode& one) { return one.alloc->ended(); });
    if (is_cut_off(work.state.node(ended.node_id).get())) return true;
    if (!ended.server_terminal) return ended.client_status == model::kAllocClientFailed;
    return ended.stop_reason == model::STOP_ENDED_SINCE_SNAPSHOT ||
           ended.alloc_modify_index < work.state.restored;
}

// Returns true if the allocation was replaced after the snapshot, and no node has reported its last
// successor.
bool successor_is_unreported(const Work& work, const PlaceWish& wish) {
    return wish.previous && wish.previous->brief.stop_reason == model::STOP_REPLACED_SINCE_SNAPSHOT &&
           !successor_is_reported(work, wish);
}

// Returns true if lost servers stopped the replica, and may have moved it to a sticky volume on a node that
// has not reported. Starting it would fork its data, so only a user's evaluation does.
bool volume_may_be_outdated(const Work& work, const PlaceWish& wish) {
    const auto& state = work.state;
    if (!wish.previous || state.last_restore->lost_before() != state.restored) return false;
    const auto& ended = wish.previous->brief;
    const bool stopped = ended.stop_reason == model::STOP_REPLACED_SINCE_SNAPSHOT ||
                         (ended.stop_reason == model::STOP_ENDED_SINCE_SNAPSHOT &&
                          ended.client_status != model::kAllocClientFailed);
    const auto is_sticky = [](const auto& volume) { return volume.second.sticky(); };
    const auto is_request = [&](const EvalPtr& eval) {
        return eval->triggered_by() == model::kTriggerJobRegister && eval->create_index() > state.restored;
    };
    return stopped && std::ranges::any_of(wish.group->volumes(), is_sticky) &&
           !successor_is_reported(work, wish) &&
           std::ranges::none_of(state.job_evals(ended.ns, ended.job_id), is_request);
}

}  // namespace

RestoreWait hold_for_missing_nodes(const Work& work, Reconciled& wanted) {
    RestoreWait wait;
    if (!work.job || !work.state.last_restore || work.job->job_modify_index() > work.state.restored)
        return wait;
    const bool waiting = waits_for_nodes(work.state);
    const bool batch = waiting && model::runs_to_completion(work.job->type());
    const int64_t unplaced_until = work.state.last_restore->time() + kUnplacedReplicaWaitNs;
    const bool holds_unplaced = waiting && !batch && work.now < unplaced_until;
    for (auto& wish : std::exchange(wanted.place, {})) {
        const bool may_run_unseen = holds_unplaced && was_unplaced(work, wish);
        if (may_run_unseen) wait.review_at = unplaced_until;
        const bool unreported =
            waiting && (predecessor_is_unreported(work.state, wish) || successor_is_unreported(work, wish));
        const bool held = batch || may_run_unseen || unreported || volume_may_be_outdated(work, wish);
        // A gang with unreported members looks incomplete, and would be restarted.
        wait.whole_job = wait.whole_job || batch || (held && !wish.group->gang().empty());
        (held ? wait.held : wanted.place).push_back(std::move(wish));
    }
    return wait;
}

void report_restore_wait(Work& work, const RestoreWait& wait) {
    if (wait.review_at != 0) evaluate_at(work, wait.review_at, kTriggerRestore);
    for (const auto& wish : wait.held) {
        model::AllocationMetric metric;
        if (!work.failed.contains(wish.group->name())) {
            auto& shortage = *metric.add_shortages();
            shortage.set_what(model::kRestoreShortage);
            shortage.add_found(
                volume_may_be_outdated(work, wish)
                    ? fmt::format("a node that may have newer data for the sticky volume. Bring all nodes "
                                  "back, also those that joined after the snapshot. To give up such data, "
                                  "end the wait for nodes, and run `drover job eval -namespace {} {}`",
                                  work.job->namespace_(), work.job->id())
                    : "missing nodes that may have run this work; see `drover operator snapshot status`");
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
