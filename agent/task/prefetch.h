// SPDX-License-Identifier: Apache-2.0
// Asks a task's driver to pull the image before the task's allocation exists. No hooks run, so variables from
// templates and secrets come from the running task that will be replaced, if it has the same blocks.
#pragma once
#include "agent/task/task_deps.h"

namespace drover::agent {

struct TaskPrefetch {
    std::shared_ptr<const model::Allocation> replacement;  // with its job
    std::shared_ptr<const model::Allocation> previous;     // null if it runs on another node
    std::string task;
};

// Calls `done` once, on any thread. Fails with Unimplemented if the image can only be pulled when the task
// starts. Reads files, so call it on the blocking pool.
void prefetch_task(const TaskDeps& deps, const TaskPrefetch& prefetch, const Done<void>& done);

}  // namespace drover::agent
