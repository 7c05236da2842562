// SPDX-License-Identifier: Apache-2.0
// Describes why a batch allocation was preempted or interrupted, for the servers and the CLI.
#pragma once
#include <algorithm>
#include <string>

#include <fmt/format.h>

#include "model/endings.h"
#include "model/interruption.h"
#include "model/status.h"

namespace drover::model {

// Returns a clause such as `node "a" went down`, or an empty string if the allocation was neither preempted
// nor interrupted. `Alloc` is an Allocation with its task states, or an AllocationListStub.
template <class Alloc>
std::string describe_interruption(const Alloc& alloc) {
    if (alloc.desired_status() == kAllocDesiredEvict)
        return stop_reason(alloc) == STOP_QUOTA_RECLAIMED
                   ? "a job within its quota's guarantee needed its resources"
                   : "a job of higher priority needed its resources";
    if (stop_reason(alloc) == STOP_REQUEUED) return "that was requested";
    // A node that returns reports its lost allocations as complete.
    if (alloc.client_status() == kAllocClientLost || stop_reason(alloc) == STOP_NODE_LOST)
        return fmt::format("node {:?} went down", alloc.node_name());
    if (alloc.desired_status() == kAllocDesiredStop && alloc.desired_transition().migrate())
        return fmt::format("it was stopped on node {:?} by a drain or `alloc stop`", alloc.node_name());
    for (const auto& [name, task] : alloc.task_states())
        if (end_cause(task) == END_INTERRUPTED)
            return fmt::format("node {:?} shut down, or one of its devices failed", alloc.node_name());
    return "";
}

}  // namespace drover::model
