// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/gang_incident.h"

#include "base/clock.h"
#include "model/endings.h"
#include "model/interruption.h"
#include "model/status.h"
#include "server-lite/runs/run_slots.h"
#include "server-lite/scheduler/reconcile/handover.h"

namespace drover::server {
namespace {

// How late a member may notice that a peer is gone. Collective operations time out after up to 30 minutes.
constexpr int64_t kPeerTimeoutMax = kHour;
// How late the servers may notice that a node is silent, in a large cluster or after a change of leader.
constexpr int64_t kHeartbeatTimeoutMax = 5 * kMinute;

model::Allocation with_task_states(const AllocRecord& record) {
    return record.alloc.without(kAllocMetrics | kAllocResources);
}

const model::TaskGroup& group_of(const AllocRecord& record) {
    return *model::find_group(*record.job, record.alloc.task_group());
}

// Returns when a shutdown last stopped the tasks, on the node's clock, or 0.
int64_t shutdown_time(const model::Allocation& alloc) {
    int64_t last = 0;
    for (const auto& [name, task] : alloc.task_states())
        for (const auto& event : task.events())
            if (event.type() == model::kEventInterrupted) last = std::max(last, event.time());
    return last;
}

bool is_unreachable(const State& state, const AllocRecord& record) {
    return !record.brief.client_terminal && is_cut_off(state.node(record.brief.node_id).get());
}

// Returns true if the allocation is gone or leaving, for a reason outside its gang.
bool is_displaced(const State& state, const AllocRecord& record, const model::Allocation& alloc) {
    const auto reason = record.brief.stop_reason;
    const bool stopped_by_gang = reason == model::STOP_GANG_REQUEUED || reason == model::STOP_GANG_RESTARTED;
    return (model::is_interruption(reason) && !stopped_by_gang) ||
           (!record.brief.terminal() && alloc.desired_transition().migrate()) ||
           record.brief.client_status == model::kAllocClientLost || is_unreachable(state, record) ||
           model::is_requeued_after_fault(alloc, group_of(record));
}

// Returns when the allocation's peers last had to do without it, or 0. That is `replaced_at` if it is gone
// for good.
int64_t interruption_time(const State& state, const AllocRecord& record, int64_t replaced_at) {
    if (!model::allows_requeue(group_of(record))) return 0;
    const auto alloc = with_task_states(record);
    if (is_displaced(state, record, alloc)) return replaced_at;
    const int64_t disconnect = alloc.alloc_states().empty() ? 0 : alloc.alloc_states().rbegin()->time();
    const int64_t shutdown = shutdown_time(alloc);
    // The node's clock may be wrong, but the shutdown was after the placement and before the latest report.
    const int64_t plausible = std::min(std::max(shutdown, alloc.create_time() + 1), alloc.modify_time());
    return std::max(disconnect, shutdown == 0 ? 0 : plausible);
}

// Returns when the servers learned that the allocation's node was silent or had shut down.
std::vector<int64_t> outage_times(const State& state, const AllocRecord& record) {
    const auto alloc = with_task_states(record);
    std::vector<int64_t> times;
    for (const auto& change : alloc.alloc_states())
        if (change.value() == model::kAllocClientLost || change.value() == model::kAllocClientUnknown)
            times.push_back(change.time());
    if (model::is_shut_down(alloc)) times.push_back(task_finish_time(alloc));
    if (const auto node = state.node(record.brief.node_id); node && is_unreachable(state, record))
        times.push_back((node->status_updated_at() + 1) * kSecond);
    return times;
}

int64_t last_start_time(const AllocRecord& record) {
    const auto alloc = with_task_states(record);
    int64_t last = 0;
    for (const auto& [name, task] : alloc.task_states()) last = std::max(last, task.started_at());
    return last;
}

}  // namespace

std::optional<GangIncident> find_gang_incident(const State& state, std::span<const AllocPtr> members,
                                               int64_t now) {
    std::optional<int64_t> first_failure;
    uint64_t oldest = UINT64_MAX;
    for (const auto& record : members) {
        if (!record) continue;
        oldest = std::min(oldest, record->brief.create_index);
        if (record->brief.client_status != model::kAllocClientFailed) continue;
        const auto alloc = with_task_states(*record);
        // Once a member's own faults are no longer excused, neither are their consequences.
        if (model::ended_by_interruption(alloc) && !model::is_requeued_after_fault(alloc, group_of(*record)))
            return std::nullopt;
        first_failure = std::min(task_finish_time(alloc), first_failure.value_or(INT64_MAX));
    }
    if (!first_failure) return std::nullopt;

    GangIncident latest;
    for (int64_t rank = 0; rank < std::ssize(members); ++rank) {
        const auto& record = members[static_cast<size_t>(rank)];
        if (!record) continue;
        int64_t time = interruption_time(state, *record, now);
        const bool joined_running_gang = record->brief.create_index > oldest;
        if (const auto previous = state.alloc(record->alloc->previous_allocation());
            previous && joined_running_gang)
            time = std::max(time, interruption_time(state, *previous, record->brief.create_time));
        // After a shutdown, its peers restart before its node is back, and may give up waiting for it.
        const bool fails_to_start =
            record->brief.client_status == model::kAllocClientFailed && last_start_time(*record) == 0;
        if (!fails_to_start && follows_shutdown(state, *record))
            time = std::max(time, record->brief.create_time);
        if (time > latest.time) latest = {rank, time};
    }
    if (latest.time == 0 || *first_failure - latest.time > kPeerTimeoutMax) return std::nullopt;
    return latest;
}

std::set<int64_t> excused_reschedules(const State& state, std::span<const AllocPtr> members) {
    std::set<int64_t> reschedules, excused;
    std::set<std::string_view> names;
    AllocPtr any;
    for (const auto& record : members) {
        if (!record) continue;
        any = record;
        names.insert(record->brief.name);
        for (const auto& event : record->alloc->reschedule_tracker().events())
            reschedules.insert(event.reschedule_time());
    }
    if (reschedules.empty()) return {};
    state.allocs.each_in(Allocs::ByJob, Jobs::key(*any->job), [&](const AllocPtr& peer) {
        if (!names.contains(peer->brief.name) || peer->brief.end_cause == model::END_FAILED) return;
        for (const int64_t outage : outage_times(state, *peer)) {
            // A peer that was placed or has started since a reschedule cannot have caused it.
            const int64_t since =
                std::max({outage - kHeartbeatTimeoutMax, peer->brief.create_time, last_start_time(*peer)});
            const auto next = state.alloc(peer->alloc->next_allocation());
            const int64_t until = next ? std::min(outage, next->brief.create_time + kSecond) : outage;
            for (auto at = reschedules.upper_bound(since); at != reschedules.end() && *at <= until; ++at)
                excused.insert(*at);
        }
    });
    return excused;
}

void remove_reschedules(model::RescheduleTracker& tracker, const std::set<int64_t>& times) {
    auto& events = *tracker.mutable_events();
    const auto is_listed = [&](const auto& event) { return times.contains(event.reschedule_time()); };
    events.erase(std::remove_if(events.begin(), events.end(), is_listed), events.end());
}

bool reports_interruption(const model::Allocation& report) {
    return model::ended_by_interruption(report) || shutdown_time(report) != 0;
}

}  // namespace drover::server
