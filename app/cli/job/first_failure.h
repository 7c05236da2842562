// SPDX-License-Identifier: Apache-2.0
// Explains why a monitored deployment or job is stuck, by showing the first failed or unhealthy task with its
// event and the end of its log.
#pragma once
#include <string>
#include <vector>

#include "cli/framework/support.h"

namespace drover::cli {

// Describes the earliest task failure in `allocs`, with `prefix` at the start of each line. Returns an empty
// string if no task has failed.
std::string first_failure(Invocation& in, api::Client& client,
                          const std::vector<model::AllocationListStub>& allocs, std::string_view prefix);

// Returns the end of a task's stderr or, if that is empty, of its stdout. Each line begins with a newline.
std::string log_tail(Invocation& in, api::Client& agent, const std::string& alloc_id, const std::string& task,
                     std::string_view prefix);

// Returns the event that describes the allocation's first failure, on one line, or an empty string.
std::string failure_event(const model::AllocationListStub& alloc);

}  // namespace drover::cli
