// SPDX-License-Identifier: Apache-2.0
// From what a job asks for to the limits of its cgroup, beyond sdk::resource_limits().
#pragma once
#include <map>
#include <string>
#include <vector>

#include "base/result.h"
#include "cgroup/cgroup.h"
#include "drover/types.h"
#include "drover/process_task.h"

namespace drover::drivers {

// How many cores tasks may use together, as the agent said in set_config(): a task's compute_fraction is one of theirs.
int64_t usable_cores(const std::optional<sdk::AgentConfig>& agent);
// A quota that keeps the task to its share of these cores also when the others idle. `period_us` 1000..1000000.
Status add_cpu_quota(const sdk::Resources& resources, int64_t cores, int64_t period_us, cgroup::Limits* limits);

// A task's pids_limit under the operator's: 0 leaves the choice to the operator, whose 0 is no limit. InvalidArgument
// when the task asks for more than it may.
Result<std::optional<uint64_t>> pids_limit(int64_t task, int64_t plugin);

// ulimit { nofile = "2048:4096", core = "0" }: soft and hard, or one number for both; "unlimited" or -1 is a number.
Result<std::vector<sdk::ProcessRlimit>> parse_ulimits(const std::map<std::string, std::string>& ulimit);
// "RLIMIT_NOFILE" for RLIMIT_NOFILE.
std::string rlimit_name(int resource);

// Returns true if the task has an RDMA or VFIO device, whose buffers count against RLIMIT_MEMLOCK, and this
// host permits lifting that limit. Locked memory still counts against the task's memory limit.
bool gets_unlimited_memlock(const sdk::TaskConfig& task);

// Returns a size for /dev/shm that leaves the task's memory limit as the only bound.
int64_t shared_memory_bytes(const sdk::Resources& resources);

// Whether one of the operator's patterns, with `*`, is about this.
bool matches_any(const std::vector<std::string>& patterns, const std::string& text);

}  // namespace drover::drivers
