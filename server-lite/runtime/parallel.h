// SPDX-License-Identifier: Apache-2.0
// A parallel for loop that can be passed to code without threads of its own, such as the FSM.
#pragma once
#include <functional>

#include "server-lite/runtime/runtime.h"

namespace drover::server {

// Calls part(0) to part(count - 1) once each, possibly concurrently, and returns when all are done.
using Parallel = std::function<void(size_t count, const std::function<void(size_t)>& part)>;

void run_serially(size_t count, const std::function<void(size_t)>& part);
// Runs the parts on the calling thread and on any idle threads of the pool.
void run_in_parallel(WorkPool& pool, size_t count, const std::function<void(size_t)>& part);

}  // namespace drover::server
