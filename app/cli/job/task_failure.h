// SPDX-License-Identifier: Apache-2.0
// Describes how a task failed: its event, and the end of its log.
#pragma once
#include <string>

#include "cli/framework/support.h"

namespace drover::cli {

struct TaskFailure {
    std::string task;   // empty if no task has failed
    std::string event;  // on one line
    int64_t time = 0;
};

// Returns the allocation's earliest failure.
TaskFailure task_failure(const model::AllocationListStub& alloc);

// Returns the end of a task's stderr or, if that is empty, of its stdout. Each line begins with a newline.
std::string log_tail(Invocation& in, const api::Client& client, const std::string& alloc_id,
                     const std::string& task, std::string_view prefix);

}  // namespace drover::cli
