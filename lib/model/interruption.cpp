// SPDX-License-Identifier: Apache-2.0
#include "model/interruption.h"

#include "base/strings.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

constexpr int64_t kFaultRequeuesMax = 5;
// The tracker's events are the reschedule attempts, so this count is kept in its status text.
constexpr std::string_view kFaultRequeuesPrefix = "requeued after device failure ";

int64_t fault_requeues(const RescheduleTracker& tracker) {
    const std::string_view text = tracker.last_reschedule();
    if (!text.starts_with(kFaultRequeuesPrefix)) return 0;
    return parse_int(text.substr(kFaultRequeuesPrefix.size())).value_or(0);
}

}  // namespace

bool allows_requeue(const TaskGroup& group) {
    return !group.has_requeue() || group.requeue();
}

bool ended_by_interruption(const Allocation& alloc) {
    if (alloc.client_status() != kAllocClientFailed) return false;
    for (const auto& [name, task] : alloc.task_states())
        for (const auto& event : task.events())
            if (task.failed() && event.details().count(std::string(kInterruptedDetail)) > 0) return true;
    return false;
}

bool is_requeued_after_fault(const Allocation& alloc, const TaskGroup& group) {
    return allows_requeue(group) && ended_by_interruption(alloc) &&
           fault_requeues(alloc.reschedule_tracker()) < kFaultRequeuesMax;
}

void count_requeue_after_fault(RescheduleTracker& tracker) {
    tracker.set_last_reschedule(fmt::format("{}{}", kFaultRequeuesPrefix, fault_requeues(tracker) + 1));
}

}  // namespace drover::model
