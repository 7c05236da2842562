// SPDX-License-Identifier: Apache-2.0
// `job run -wait`: monitors a batch job until it finishes.
#pragma once
#include <cstdint>
#include <string>

#include "cli/framework/support.h"

namespace drover::cli {

// Returns the reason why -wait cannot be used with this job, or an empty string.
std::string cannot_wait_for(const model::Job& job);

// Prints progress and the first failure. Returns 0 if all tasks succeeded, 3 for any other outcome, and 1
// if the job was changed or the cluster is unreachable.
int wait_for_job(Invocation& in, api::Client& client, const std::string& id, uint64_t modify_index);

}  // namespace drover::cli
