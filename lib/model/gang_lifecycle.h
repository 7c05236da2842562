// SPDX-License-Identifier: Apache-2.0
// The end of a batch gang: its shared time limit, and completion with its leader.
#pragma once
#include <cstdint>
#include <string_view>

#include "model/fwd.h"

namespace drover::model {

inline constexpr std::string_view kCompletionAll = "all";
inline constexpr std::string_view kCompletionLeader = "leader";

// Returns the shortest max_run_duration of the gang's groups, or 0 if none has one.
int64_t gang_time_limit(const Job& job, std::string_view gang);

// Returns how long the allocation may run, or 0 without a limit. A gang member's limit counts from its
// placement, and any other from the start of the first task.
int64_t alloc_time_limit(const Allocation& alloc, const TaskGroup& group);

// Returns true if the leader task, or else every main task, has exited with 0 without being told to stop.
bool main_tasks_succeeded(const Allocation& alloc, const TaskGroup& group);

}  // namespace drover::model
