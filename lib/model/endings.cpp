// SPDX-License-Identifier: Apache-2.0
#include "model/endings.h"

#include <algorithm>

#include "base/strings.h"
#include "model/interruption.h"
#include "model/status.h"
#include "model/template_restart.h"

namespace drover::model {

namespace {

// Older records are recognized by these texts, so they must not change.
constexpr std::pair<StopReason, std::string_view> kStopDescriptions[] = {
    {STOP_NOT_NEEDED, "alloc not needed due to job update"},
    {STOP_MIGRATING, "alloc is being migrated"},
    {STOP_UPDATING, "alloc is being updated due to job update"},
    {STOP_NODE_LOST, "alloc is lost since its node is down"},
    {STOP_RESCHEDULED, "alloc was rescheduled because it failed"},
    {STOP_DUPLICATE, "alloc not needed due to disconnected client reconnect"},
    {STOP_DEPLOYMENT_FAILED, "alloc is being replaced because its deployment failed"},
    {STOP_NODE_TAINTED, "alloc not needed as node is tainted"},
    {STOP_INDEX_CANCELLED, "alloc was stopped because its index was cancelled"},
    {STOP_INDEX_FINISHED, "alloc not needed because another allocation finished its index"},
    {STOP_REQUEUED, "alloc was requeued on request"},
    {STOP_GANG_RESTARTED, "alloc is being restarted with its gang"},
    {STOP_GANG_REQUEUED, "alloc was requeued because its gang is incomplete"},
    {STOP_GANG_FAILED, "alloc was stopped because its gang failed"},
    {STOP_GANG_TIMED_OUT, "alloc was stopped because its gang reached its time limit"},
    {STOP_GANG_COMPLETED, "alloc was stopped because rank 0 of its gang succeeded"},
    {STOP_ENDED_SINCE_SNAPSHOT, "alloc was stopped after the restored snapshot"},
    {STOP_REPLACED_SINCE_SNAPSHOT, "alloc was replaced after the restored snapshot"},
};
constexpr std::string_view kReclaimSuffix = " to reclaim guaranteed quota";
constexpr std::string_view kFaultRequeuesPrefix = "requeued after device failure ";

// Level3 repeats that feature level's decisions exactly, because all servers must apply a log entry alike. It
// overlooks that a task which exited for a pause or a shutdown was told to.
enum class EventRules { Level3, Current };

// Returns true if the task exited with 0 by itself, or was stopped because the main tasks had ended.
bool task_ran_to_end(const TaskState& task, EventRules rules) {
    bool succeeded = false;
    for (const auto& event : task.events()) {
        if (event.type() == "Leader Task Dead" || event.type() == "Main Tasks Dead") return true;
        if (event.type() == "Killing" || (event.type() == "Killed" && rules == EventRules::Current))
            return false;
        if (event.type() == "Terminated") succeeded = event.exit_code() == 0 && event.signal() == 0;
    }
    return succeeded;
}

bool tasks_ran_to_end(const Allocation& alloc, EventRules rules) {
    const auto& tasks = alloc.task_states();
    return !tasks.empty() && std::all_of(tasks.begin(), tasks.end(), [&](const auto& task) {
        return task_ran_to_end(task.second, rules);
    });
}

EndCause translate_end_cause(const Allocation& alloc, StopReason reason, EventRules rules) {
    const bool failed = alloc.client_status() == kAllocClientFailed;
    if (!failed && alloc.client_status() != kAllocClientComplete) return END_NONE;
    if (alloc.end_cause() != END_NONE) return alloc.end_cause();
    if (reports_time_limit(alloc.client_description())) return END_TIMED_OUT;
    if (failed) {
        for (const auto& [name, task] : alloc.task_states())
            if (end_cause(task) == END_INTERRUPTED) return END_INTERRUPTED;
        return END_FAILED;
    }
    if (reason == STOP_NONE) return END_SUCCEEDED;
    // The events do not show whether a task exited because it was warned of its preemption.
    const bool doubtful = reason == STOP_PREEMPTED || reason == STOP_QUOTA_RECLAIMED ||
                          (rules == EventRules::Level3 && is_interruption(reason));
    return !doubtful && tasks_ran_to_end(alloc, rules) ? END_SUCCEEDED : END_STOPPED;
}

}  // namespace

std::string stop_description(StopReason reason, std::string_view preempted_by) {
    for (const auto& [known, text] : kStopDescriptions)
        if (known == reason) return std::string(text);
    return fmt::format("Preempted by alloc ID {}{}", preempted_by,
                       reason == STOP_QUOTA_RECLAIMED ? kReclaimSuffix : "");
}

StopReason translate_stop_reason(std::string_view desired_status, std::string_view description) {
    if (!is_terminal_desired_status(desired_status)) return STOP_NONE;
    for (const auto& [reason, text] : kStopDescriptions)
        if (text == description) return reason;
    if (desired_status != kAllocDesiredEvict) return STOP_NOT_NEEDED;
    return description.ends_with(kReclaimSuffix) ? STOP_QUOTA_RECLAIMED : STOP_PREEMPTED;
}

StopReason stop_reason(const Allocation& alloc) {
    return alloc.stop_reason() != STOP_NONE
               ? alloc.stop_reason()
               : translate_stop_reason(alloc.desired_status(), alloc.desired_description());
}

StopReason stop_reason(const AllocationListStub& alloc) {
    return translate_stop_reason(alloc.desired_status(), alloc.desired_description());
}

bool ended_since_snapshot(StopReason reason) {
    return reason == STOP_ENDED_SINCE_SNAPSHOT || reason == STOP_REPLACED_SINCE_SNAPSHOT;
}

bool is_interruption(StopReason reason) {
    for (const auto one : {STOP_MIGRATING, STOP_NODE_LOST, STOP_NODE_TAINTED, STOP_PREEMPTED,
                           STOP_QUOTA_RECLAIMED, STOP_GANG_RESTARTED, STOP_GANG_REQUEUED, STOP_REQUEUED})
        if (reason == one) return true;
    return ended_since_snapshot(reason);
}

bool lacks_successor(const Allocation& alloc) {
    if (!alloc.next_allocation().empty()) return false;
    const auto reason = stop_reason(alloc);
    return is_interruption(reason) || reason == STOP_UPDATING || reason == STOP_RESCHEDULED;
}

EndCause end_cause(const TaskState& task) {
    if (task.state() == kTaskStateDead && task.end_cause() != END_NONE) return task.end_cause();
    const auto interrupts = [](const TaskEvent& event) {
        return event.details().contains(std::string(kInterruptedDetail));
    };
    if (task.failed()) return std::ranges::any_of(task.events(), interrupts) ? END_INTERRUPTED : END_FAILED;
    if (task.state() != kTaskStateDead) return END_NONE;
    return task_ran_to_end(task, EventRules::Current) ? END_SUCCEEDED : END_STOPPED;
}

EndCause end_cause(const Allocation& alloc) {
    return translate_end_cause(alloc, stop_reason(alloc), EventRules::Level3);
}

EndCause reported_end_cause(const Allocation& report, StopReason reason) {
    const auto cause = translate_end_cause(report, reason, EventRules::Current);
    // A task that has requeued itself may exit before its client hears of that.
    return cause != END_NONE && reason == STOP_REQUEUED ? END_STOPPED : cause;
}

bool ended_by_itself(const Allocation& alloc) {
    if (alloc.client_status() == kAllocClientFailed) return alloc.next_allocation().empty();
    if (alloc.client_status() != kAllocClientComplete) return false;
    if (alloc.end_cause() != END_NONE) return alloc.end_cause() != END_STOPPED;
    return !server_terminal(alloc) || tasks_ran_to_end(alloc, EventRules::Level3);
}

bool reports_time_limit(std::string_view client_description) {
    return client_description == kTimeLimitExceeded;
}

bool reports_held_restart(std::string_view display_message) {
    return display_message.starts_with(kRestartHeldPrefix);
}

bool awaits_missing_node(const Allocation& alloc) {
    return alloc.client_description() == kAwaitsMissingNode;
}

int64_t fault_requeues(const RescheduleTracker& tracker) {
    const std::string_view text = tracker.last_reschedule();
    if (tracker.fault_requeues() > 0 || !text.starts_with(kFaultRequeuesPrefix))
        return tracker.fault_requeues();
    return parse_int(text.substr(kFaultRequeuesPrefix.size())).value_or(0);
}

void count_requeue_after_fault(RescheduleTracker& tracker) {
    tracker.set_fault_requeues(fault_requeues(tracker) + 1);
    tracker.set_last_reschedule(fmt::format("{}{}", kFaultRequeuesPrefix, tracker.fault_requeues()));
}

}  // namespace drover::model
