// SPDX-License-Identifier: Apache-2.0
// Jobs that run in several regions. Each region keeps its own copy and has its own deployment; no region
// leads. Each asks the others how far they are with the same job, and decides its own next step. Pure.
#pragma once
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// Fills in what the job's `multiregion` block says for this region. InvalidArgument: it does not name it.
Status fit_to_region(model::Job& job, const std::string& region);

// The same for the copies of one job in all regions, whatever they number their versions.
std::string multiregion_digest(model::Job job);
// The status of this region's deployment of that job; empty: it has no version with this digest.
std::string multiregion_progress(const State& state, const std::string& ns, const std::string& job_id,
                                 const std::string& digest);

// The status that the deployment of region `own` is to get; empty: it stays. `statuses`: of all regions, in
// the block's order; empty where nobody knows.
std::string_view multiregion_step(const model::MultiregionStrategy& strategy,
                                  const std::vector<std::string>& statuses, size_t own);

}  // namespace drover::server
