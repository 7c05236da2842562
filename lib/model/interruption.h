// SPDX-License-Identifier: Apache-2.0
// Batch allocations that fail through no fault of their own: a device failed, or the node shut down or was
// cut off.
#pragma once
#include <string_view>

#include "model/fwd.h"

namespace drover::model {

// The key in a task event's details that marks an interruption. Its value is "true".
inline constexpr std::string_view kInterruptedDetail = "interrupted";

// Returns false if the group sets `requeue = false`.
bool allows_requeue(const TaskGroup& group);

// Returns true if the allocation failed because a task was interrupted. It must have its task states.
bool ended_by_interruption(const Allocation& alloc);

// Returns true if the allocation is replaced at once, without using a reschedule attempt. This happens only
// a few times, because a program that causes device faults would otherwise disable every device.
bool is_requeued_after_fault(const Allocation& alloc, const TaskGroup& group);

}  // namespace drover::model
