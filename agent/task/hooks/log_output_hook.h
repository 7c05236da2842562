// SPDX-License-Identifier: Apache-2.0
// The hook that appends a task's logs to the file in its `logs.output`.
#pragma once
#include <boost/asio/thread_pool.hpp>

#include "agent/common/lifecycle_hook.h"
#include "agent/task/hooks/hook.h"

namespace drover::agent {

// Returns null if the task has no `logs.output`.
std::shared_ptr<LifecycleHook> make_log_output_hook(TaskControl& control, boost::asio::thread_pool& pool,
                                                    const NodeSource& node, const std::string& logd_binary);

}  // namespace drover::agent
