// SPDX-License-Identifier: Apache-2.0
// Batch allocations that fail through no fault of their own: a device or the node failed, or the node shut
// down or was cut off.
#pragma once
#include <cstdint>
#include <string_view>

#include "model/fwd.h"

namespace drover::model {

// The type of the event with which a node's shutdown stops a task.
inline constexpr std::string_view kEventInterrupted = "Interrupted";
// The key in a task event's details that marks an interruption. Its value is "true".
inline constexpr std::string_view kInterruptedDetail = "interrupted";
// Likewise for an orderly shutdown of the node that ends the allocation. It is set before the task is
// signalled.
inline constexpr std::string_view kShutdownDetail = "node_shutdown";

// Returns false if the group sets `requeue = false`.
bool allows_requeue(const TaskGroup& group);

// Returns true if the allocation failed because a task was interrupted. It must have its task states.
bool ended_by_interruption(const Allocation& alloc);

// Returns true if an orderly shutdown is ending the allocation or has ended it, which leaves its files
// intact.
bool is_shut_down(const Allocation& alloc);

// Returns false if the allocation was interrupted by something that its program cannot have caused.
bool counts_as_fault(const Allocation& alloc);

// Returns true if the allocation is replaced without using a reschedule attempt. This happens after only a
// few faults, because a program that causes them would otherwise disable every device or node.
bool is_requeued_after_fault(const Allocation& alloc, const TaskGroup& group);
// Returns false once the allocation's index has had all of those replacements.
bool has_fault_requeue_left(const Allocation& alloc);
// Returns how long such a replacement waits after a fault that the allocation's node_fault names.
int64_t fault_requeue_delay(const Allocation& alloc);

// Returns true if a preemption, a drain or the like stopped the allocation before any task had started. It
// then runs again even with `requeue = false`.
bool was_interrupted_before_start(const Allocation& alloc);

// Returns true if a requeue after an orderly shutdown keeps the group's files, as for `drover submit
// -requeue`. A Slurm job's files are not in its allocation.
bool keeps_files_after_shutdown(const TaskGroup& group);

// Returns true if the group keeps its files by handing them to new allocations. A gang's members cannot
// restart in place one by one, so they return to their nodes together.
bool resumes_as_gang(const Job& job, const TaskGroup& group);

}  // namespace drover::model
