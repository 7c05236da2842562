// SPDX-License-Identifier: Apache-2.0
// Recognizes allocations that a device's fault has ended. Pure.
#pragma once
#include <algorithm>

#include "model/node_faults.h"
#include "proto/model/allocation.pb.h"

namespace drover::server {

// Returns true if the client has stopped a task because its device failed. That says nothing about the job's
// version. The allocation must have its task states.
inline bool lost_its_device(const model::Allocation& alloc) {
    const auto is_fault = [](const model::TaskEvent& event) {
        return event.details().contains(model::kDeviceFaultDetail);
    };
    return std::ranges::any_of(alloc.task_states(), [&](const auto& task) {
        return std::ranges::any_of(task.second.events(), is_fault);
    });
}

}  // namespace drover::server
