// SPDX-License-Identifier: Apache-2.0
// Long computations in parts, also for those that have no threads of their own (fsm/).
#pragma once
#include <functional>

#include "server-lite/runtime/runtime.h"

namespace drover::server {

// Calls part(0) ... part(count - 1), each once and perhaps some at a time, and returns when all are done.
using Parallel = std::function<void(size_t count, const std::function<void(size_t)>& part)>;

void run_serially(size_t count, const std::function<void(size_t)>& part);
// By the caller, and by the threads of the pool as far as they have time.
void run_in_parallel(WorkPool& pool, size_t count, const std::function<void(size_t)>& part);

}  // namespace drover::server
