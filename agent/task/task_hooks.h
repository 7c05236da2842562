// SPDX-License-Identifier: Apache-2.0
// Builds the HookRunner for one task. Hooks that are plain functions run on the blocking pool.
#pragma once
#include <memory>
#include <span>

#include "agent/common/hook_runner.h"
#include "agent/task/hooks/hook.h"

namespace boost::asio {
class thread_pool;
}

namespace drover::agent {

// Creates the runner for the hooks in `table`. All three arguments must outlive it.
std::shared_ptr<HookRunner> make_task_hooks(TaskControl& control, boost::asio::thread_pool& pool,
                                            std::span<const Hook> table);

}  // namespace drover::agent
