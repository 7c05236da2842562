// SPDX-License-Identifier: Apache-2.0
// Describes how a task failed, from its events and the end of its log.
#pragma once
#include <string>
#include <vector>

#include "cli/framework/support.h"

namespace drover::cli {

struct TaskFailure {
    std::string task;   // empty if no task has failed or become unhealthy
    std::string event;  // on one line
};

// Returns the allocation's earliest failure, of those since the given Unix time in ns.
TaskFailure task_failure(const model::AllocationListStub& alloc, int64_t since = 0);

// Describes the earliest failure in `allocs`, with `prefix` at the start of each line, or returns an empty
// string. Scripts read this text, and it needs no diagnosis from the servers.
std::string failure_report(Invocation& in, const api::Client& client,
                           const std::vector<model::AllocationListStub>& allocs, std::string_view prefix);

// Returns the end of a task's stderr or, if that is empty, of its stdout. Each line begins with a newline.
std::string log_tail(Invocation& in, const api::Client& client, const std::string& alloc_id,
                     const std::string& task, std::string_view prefix);

}  // namespace drover::cli
