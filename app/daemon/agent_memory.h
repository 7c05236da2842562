// SPDX-License-Identifier: Apache-2.0
// The agent's own memory: its limit, its use and the allocator's settings.
#pragma once
#include <cstdint>
#include <string_view>

#include "cgroup/cgroup.h"
#include "server-lite/runtime/memory_budget.h"

namespace drover::daemon {

// Starts a thread of the allocator that returns freed memory to the kernel. Otherwise only later allocations
// do that, and an agent keeps the memory of its last burst of work. Does nothing without jemalloc.
void return_free_memory_in_background();

// Returns the lowest memory limit of a process's cgroup and its ancestors, or UINT64_MAX if they have none.
// `membership` is the text of /proc/PID/cgroup.
uint64_t cgroup_memory_limit(const cgroup::Layout& layout, std::string_view membership);

// Returns a budget that measures this process. If `configured_mb` is 0, the limit is that of the cgroup or
// the machine, and follows their changes.
server::MemoryBudget measured_memory_budget(int64_t configured_mb);

}  // namespace drover::daemon
