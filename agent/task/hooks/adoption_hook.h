// SPDX-License-Identifier: Apache-2.0
// The agent's part in running a task that Nomad started, whatever its driver. See adopt/README.md.
#pragma once
#include "agent/task/hooks/hook.h"

namespace boost::asio {
class thread_pool;
}

namespace drover::agent {

// Prepares logd to take over from Nomad's logmon. Call it before the driver recovers the task, because the
// driver may open either's FIFOs. Blocks, and can be repeated.
Status guard_adopted_logs(const TaskContext& context, const std::string& leftovers, LogCollector& logs);

// Removes Nomad's leftovers before drover's first start of the task, or when the task is dead.
std::shared_ptr<LifecycleHook> make_adoption_hook(TaskControl& control, boost::asio::thread_pool& pool);

// The part of logs_hook() that leaves the allocation directory alone.
Status add_log_streams(const TaskContext& context, LogCollector& logs);

}  // namespace drover::agent
