// SPDX-License-Identifier: Apache-2.0
// Multiregion jobs. Each region has its own copy of the job and its own deployment. There is no coordinator:
// each region polls the others' progress and decides its own next step. Pure.
#pragma once
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// Applies the `multiregion` block's overrides for this region. Fails with InvalidArgument if the block does
// not list it.
Status fit_to_region(model::Job& job, const std::string& region);

// Returns a digest that is equal for all regional copies of a job, whatever their version numbers.
std::string multiregion_digest(model::Job job);
// Returns the status of this region's deployment of the job, or "" if no version has this digest.
std::string multiregion_progress(const State& state, const std::string& ns, const std::string& job_id,
                                 const std::string& digest);

// Returns the next deployment status of the region at index `own`, or "" for no change. `statuses` holds each
// region's current status ("" if unknown), in the order of the `multiregion` block.
std::string_view multiregion_step(const model::MultiregionStrategy& strategy,
                                  const std::vector<std::string>& statuses, size_t own);

}  // namespace drover::server
