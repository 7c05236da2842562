// SPDX-License-Identifier: Apache-2.0
// Tracks the step that a task's start waits for, and names a slow one in a task event, unless the step has
// emitted an event of its own. The servers show a pending task's latest event as the cause of its wait.
#pragma once
#include <boost/asio/steady_timer.hpp>

#include "agent/task/task_hooks.h"

namespace drover::agent {

class StartProgress {
 public:
    StartProgress(ManagedTask& task, const TaskHooks& hooks)
        : task_(task), hooks_(hooks), timer_(task.strand()) {}

    // Begins a step. `what` is a string literal that completes "Waiting for ...".
    void wait_for(const char* what);
    void finish();
    // Returns the Unix time at which the latest step began.
    int64_t since_ns() const { return since_ns_; }

 private:
    void arm_timer();
    void report();

    ManagedTask& task_;
    const TaskHooks& hooks_;
    const char* awaited_ = nullptr;  // null unless the task is starting
    int64_t since_ns_ = 0;
    boost::asio::steady_timer timer_;
};

}  // namespace drover::agent
