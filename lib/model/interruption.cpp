// SPDX-License-Identifier: Apache-2.0
#include "model/interruption.h"

#include <algorithm>

#include "base/clock.h"
#include "base/strings.h"
#include "model/endings.h"
#include "model/gangs.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

constexpr int64_t kFaultRequeuesMax = 5;
constexpr int64_t kFaultRequeueDelayNs = 10 * kSecond;

}  // namespace

bool allows_requeue(const TaskGroup& group) {
    return !group.has_requeue() || group.requeue();
}

bool ended_by_interruption(const Allocation& alloc) {
    const auto cause = end_cause(alloc);
    return cause == END_INTERRUPTED || cause == END_DISCONNECTED;
}

bool is_shut_down(const Allocation& alloc) {
    const auto is_shutdown = [](const TaskEvent& event) {
        return event.details().contains(std::string(kShutdownDetail));
    };
    return std::ranges::any_of(alloc.task_states(), [&](const auto& task) {
        return std::ranges::any_of(task.second.events(), is_shutdown);
    });
}

bool counts_as_fault(const Allocation& alloc) {
    return alloc.node_fault() != NODE_FAULT_NONE ||
           (alloc.end_cause() != END_DISCONNECTED && !is_shut_down(alloc));
}

bool has_fault_requeue_left(const Allocation& alloc) {
    return fault_requeues(alloc.reschedule_tracker()) < kFaultRequeuesMax;
}

bool is_requeued_after_fault(const Allocation& alloc, const TaskGroup& group) {
    const bool has_excuse_left = has_fault_requeue_left(alloc);
    if (alloc.node_fault() == NODE_FAULT_NOT_STARTED) return has_excuse_left;
    if (alloc.node_fault() == NODE_FAULT_CHECK_FAILED) {
        // The tasks have run, so the job must permit a repeat in one way or the other.
        const auto& policy = group.reschedule_policy();
        return has_excuse_left && (allows_requeue(group) || policy.attempts() > 0 || policy.unlimited());
    }
    return allows_requeue(group) && ended_by_interruption(alloc) &&
           (!counts_as_fault(alloc) || has_excuse_left);
}

int64_t fault_requeue_delay(const Allocation& alloc) {
    const int64_t earlier =
        std::clamp<int64_t>(fault_requeues(alloc.reschedule_tracker()), 0, kFaultRequeuesMax);
    return kFaultRequeueDelayNs * ((int64_t{1} << earlier) - 1);
}

bool was_interrupted_before_start(const Allocation& alloc) {
    return alloc.node_fault() == NODE_FAULT_NOT_STARTED && is_interruption(stop_reason(alloc));
}

bool keeps_files_after_shutdown(const TaskGroup& group) {
    const auto is_slurm_script = [](const Task& task) { return task.init().steps(); };
    return group.requeue() && std::ranges::any_of(group.tasks(), &Task::has_init) &&
           std::ranges::none_of(group.tasks(), is_slurm_script);
}

bool resumes_as_gang(const Job& job, const TaskGroup& group) {
    return keeps_files_after_shutdown(group) && recovers_together(job, group.name());
}

}  // namespace drover::model
