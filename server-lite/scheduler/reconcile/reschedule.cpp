// SPDX-License-Identifier: Apache-2.0
// When failed allocations are replaced: the reschedule policy and the tracker that remembers earlier
// attempts.
#include "base/clock.h"
#include "model/clock_skew.h"
#include "model/endings.h"
#include "model/interruption.h"
#include "model/node_faults.h"
#include "model/status.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/serving/device_faults.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr int kEventsKept = 5;  // of unlimited policies, and the new one

int64_t failed_at(const model::Allocation& alloc) {
    int64_t last = 0;
    for (const auto& [name, task] : alloc.task_states()) last = std::max(last, task.finished_at());
    // The node's clock is wrong if a task ended before it was placed, or after the servers learned of it.
    const bool plausible = last >= alloc.create_time() - model::kClockToleranceNs &&
                           (alloc.modify_time() == 0 || !model::is_in_future(last, alloc.modify_time()));
    return last != 0 && plausible ? last : alloc.modify_time();
}

// A delay cannot help after a device's fault. It applies again to a program that keeps causing faults.
bool skips_delay(const model::Allocation& alloc, int64_t failed) {
    const auto is_recent = [&](const auto& event) { return failed - event.reschedule_time() < kHour; };
    return !model::ended_by_interruption(alloc) &&
           std::ranges::count_if(alloc.reschedule_tracker().events(), is_recent) < kEventsKept &&
           lost_its_device(alloc);
}

// Events written before their delays were kept count as first ones.
int64_t delay_of(const model::RescheduleEvent& event, const model::ReschedulePolicy& policy) {
    return event.delay() > 0 ? event.delay() : policy.delay();
}

}  // namespace

bool lacks_follow_up(const State& state, const model::Allocation& alloc, int64_t now) {
    const auto followup = state.eval(alloc.followup_eval_id());
    return !followup || model::eval_terminal(followup->status()) ||
           followup->wait_until() <= now + kRescheduleWindow;
}

int64_t reschedule_delay(const model::Allocation& alloc, const model::ReschedulePolicy& policy,
                         int64_t fail_time) {
    const auto& events = alloc.reschedule_tracker().events();
    int64_t delay = policy.delay();
    if (events.empty() || policy.delay_function() == "constant") return delay;
    const int64_t last = delay_of(*events.rbegin(), policy);
    if (policy.delay_function() == "exponential") delay = last * 2;
    if (policy.delay_function() == "fibonacci" && events.size() >= 2) {
        const int64_t before = delay_of(events[events.size() - 2], policy);
        // After the longest delay the shortest one means that the series has begun anew.
        if (before != policy.max_delay() || last != policy.delay()) delay = before + last;
    }
    if (policy.max_delay() > 0 && delay > policy.max_delay()) {
        delay = policy.max_delay();
        if (fail_time - events.rbegin()->reschedule_time() > delay) delay = policy.delay();
    }
    return delay;
}

bool may_reschedule(const model::TaskGroup& group) {
    const auto& policy = group.reschedule_policy();
    return policy.attempts() > 0 || policy.unlimited();
}

std::optional<int64_t> reschedule_time(const model::Allocation& alloc, const model::TaskGroup& group,
                                       int64_t now) {
    if (alloc.client_status() != model::kAllocClientFailed &&
        alloc.client_status() != model::kAllocClientLost)
        return std::nullopt;
    const int64_t reported = failed_at(alloc);
    const int64_t failed = reported == 0 || model::is_in_future(reported, now) ? now : reported;
    if (model::is_requeued_after_fault(alloc, group))
        return alloc.node_fault() == model::NODE_FAULT_NONE ? now
                                                            : failed + model::fault_requeue_delay(alloc);
    if (!model::allows_requeue(group) && model::ended_by_interruption(alloc)) return std::nullopt;
    return replace_time(alloc, group, failed);
}

std::optional<int64_t> replace_time(const model::Allocation& alloc, const model::TaskGroup& group,
                                    int64_t since) {
    if (!may_reschedule(group)) return std::nullopt;
    const auto& policy = group.reschedule_policy();
    const int64_t delay = reschedule_delay(alloc, policy, since);
    if (!policy.unlimited()) {
        int64_t attempts = 0;
        for (const auto& event : alloc.reschedule_tracker().events())
            attempts += since - event.reschedule_time() < policy.interval();
        if (attempts >= policy.attempts() || delay >= policy.interval()) return std::nullopt;
    }
    return skips_delay(alloc, since) ? since : since + delay;
}

model::RescheduleTracker next_tracker(const model::Allocation& previous, const model::TaskGroup& group,
                                      int64_t now) {
    const auto& policy = group.reschedule_policy();
    const int64_t failed = failed_at(previous);
    auto tracker = previous.reschedule_tracker();
    if (model::is_requeued_after_fault(previous, group)) {
        if (model::counts_as_fault(previous)) model::count_requeue_after_fault(tracker);
        return tracker;
    }
    tracker.clear_events();
    const auto& events = previous.reschedule_tracker().events();
    for (int i = 0; i < events.size(); ++i) {
        const bool keep = policy.unlimited() ? events.size() - i <= kEventsKept
                                             : failed - events[i].reschedule_time() < policy.interval();
        if (keep) *tracker.add_events() = events[i];
    }
    auto& event = *tracker.add_events();
    event.set_reschedule_time(now);
    event.set_prev_alloc_id(previous.id());
    event.set_prev_node_id(previous.node_id());
    event.set_delay(reschedule_delay(previous, policy, failed));
    return tracker;
}

}  // namespace drover::server
