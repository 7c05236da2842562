// SPDX-License-Identifier: Apache-2.0
// The hooks of one task (hooks/order.cpp) as LifeHooks. Rows that are functions run on the blocking pool.
#pragma once
#include <memory>
#include <span>

#include "agent/common/hook_runner.h"
#include "agent/task/hooks/hook.h"

namespace boost::asio {
class thread_pool;
}

namespace drover::agent {

// `control` and `pool` outlive them or drop them first.
std::shared_ptr<HookRunner> make_task_hooks(TaskControl& control, boost::asio::thread_pool& pool,
                                            std::span<const Hook> table = task_hooks());

}  // namespace drover::agent
