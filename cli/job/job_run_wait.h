// SPDX-License-Identifier: Apache-2.0
// job run -wait: follows a job that ends by itself until it has.
#pragma once
#include <cstdint>
#include <string>

#include "cli/framework/support.h"

namespace drover::cli {

// Why there is no end to wait for; empty when there is.
std::string cannot_wait_for(const model::Job& job);

// Shows a line of progress and the first failure. 0: all has run and succeeded; 3: a task failed for good; 1:
// nobody knows, as the job was changed or the cluster cannot be asked.
int wait_for_job(Invocation& in, api::Client& client, const std::string& id, uint64_t modify_index);

}  // namespace drover::cli
