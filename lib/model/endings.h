// SPDX-License-Identifier: Apache-2.0
// Why tasks and allocations ended. Decisions read the typed values; descriptions are produced from them. This
// is also the only code that translates the texts of older records and older clients.
#pragma once
#include "proto/model/allocation.pb.h"

namespace drover::model {

// Client descriptions.
inline constexpr std::string_view kTimeLimitExceeded = "allocation exceeded max_run_duration";
inline constexpr std::string_view kAwaitsMissingNode = "Its node has not reported since the restore";

// Returns the desired description. `preempted_by` is the ID of the preempting allocation.
std::string stop_description(StopReason reason, std::string_view preempted_by = {});

// Returns STOP_NONE unless the servers have stopped the allocation.
StopReason stop_reason(const Allocation& alloc);
StopReason stop_reason(const AllocationListStub& alloc);
StopReason translate_stop_reason(std::string_view desired_status, std::string_view description);
// Returns true if the cluster, rather than the job's owner, cut the work short. This includes preemption.
bool is_interruption(StopReason reason);
bool ended_since_snapshot(StopReason reason);
// Returns true if the allocation was stopped so that another takes its place, and that is not placed yet.
bool lacks_successor(const Allocation& alloc);

// Returns END_NONE unless the client has reported the end. An older record must have its task states.
EndCause end_cause(const Allocation& alloc);
EndCause end_cause(const TaskState& task);
// Returns the cause to store for a client's report about an allocation with this stop reason.
EndCause reported_end_cause(const Allocation& report, StopReason reason);
// Returns true if the client has reported an end that the servers did not ask for.
bool ended_by_itself(const Allocation& alloc);

// Returns true if an older record's client description stands for END_TIMED_OUT.
bool reports_time_limit(std::string_view client_description);
// Returns true if a task event's message reports that a template's restart is held back. That event has no
// type of its own.
bool reports_held_restart(std::string_view display_message);

// Returns true for a running allocation that is shown as pending until its node reports after a restore.
bool awaits_missing_node(const Allocation& alloc);
// Returns how often the index was replaced after a device failure.
int64_t fault_requeues(const RescheduleTracker& tracker);
void count_requeue_after_fault(RescheduleTracker& tracker);

}  // namespace drover::model
