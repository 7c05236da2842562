// SPDX-License-Identifier: Apache-2.0
// Classifies jobs for the indexes of the store.
#pragma once
#include "model/status.h"

namespace drover::server {

// Returns true for a batch or sysbatch job that runs itself, instead of launching children.
inline bool is_run(const model::Job& job) {
    return model::runs_to_completion(job.type()) && !model::is_periodic(job) && !model::is_parameterized(job);
}

}  // namespace drover::server
