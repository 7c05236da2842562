// SPDX-License-Identifier: Apache-2.0
// Converts an allocation and its tasks to the inputs of AllocMachine.
#pragma once
#include "agent/alloc/alloc_machine.h"

namespace drover::agent {

bool is_urgent_stop(const model::Allocation& alloc);
// Returns the ID of an allocation whose end the servers must confirm before this one starts, or an empty
// string.
std::string awaited_allocation(const model::Allocation& alloc);
AllocSpec make_alloc_spec(const model::Allocation& alloc,
                          int64_t urgent_stop_timeout_ns = kUrgentStopTimeoutDefaultNs);
TaskView view_of(const model::Task& task, const TaskMachine& machine);

}  // namespace drover::agent
