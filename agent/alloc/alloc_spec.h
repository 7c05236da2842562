// SPDX-License-Identifier: Apache-2.0
// Converts an allocation and its tasks to the inputs of AllocMachine.
#pragma once
#include "agent/alloc/alloc_machine.h"

namespace drover::agent {

bool is_urgent_stop(const model::Allocation& alloc);
// Returns true if the servers' copy of the allocation has this node's report that all its tasks have ended.
bool has_final_report(const model::Allocation& alloc);
// Returns true if it has that report, or the end of one task, which a broken disk may not have stored.
bool has_reported_end(const model::Allocation& alloc);
// Makes `report` repeat that report, if there is one, since the node may have lost its own record of the end.
void keep_final_report(const model::Allocation& alloc, model::Allocation& report);
// Returns the ID of an allocation whose end the servers must confirm before this one starts, or an empty
// string.
std::string awaited_allocation(const model::Allocation& alloc);
AllocSpec make_alloc_spec(const model::Allocation& alloc,
                          int64_t urgent_stop_timeout_ns = kUrgentStopTimeoutDefaultNs);
TaskView view_of(const model::Task& task, const TaskMachine& machine);

}  // namespace drover::agent
