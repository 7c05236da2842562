// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/node_fault.h"

#include <algorithm>

#include "agent/task/events.h"
#include "model/node_faults.h"
#include "model/status.h"

namespace drover::agent {
namespace {

model::NodeFault node_fault_of(const model::Allocation& report) {
    const auto has_event_with = [&](const char* detail) {
        return std::ranges::any_of(report.task_states(), [&](const auto& task) {
            return std::ranges::any_of(task.second.events(),
                                       [&](const auto& event) { return event.details().contains(detail); });
        });
    };
    const auto cause = report.end_cause();
    if (cause != model::END_FAILED && cause != model::END_INTERRUPTED && cause != model::END_STOPPED)
        return model::NODE_FAULT_NONE;
    const bool started = std::ranges::any_of(report.task_states(),
                                             [](const auto& task) { return task.second.started_at() != 0; });
    if (!started && (cause == model::END_STOPPED || has_event_with(events::kNodeFaultDetail) ||
                     has_event_with(model::kDeviceFaultDetail)))
        return model::NODE_FAULT_NOT_STARTED;
    return cause == model::END_FAILED && has_event_with(events::kCheckFailedDetail)
               ? model::NODE_FAULT_CHECK_FAILED
               : model::NODE_FAULT_NONE;
}

}  // namespace

void write_node_fault(model::Allocation& report) {
    report.set_node_fault(node_fault_of(report));
}

}  // namespace drover::agent
