// SPDX-License-Identifier: Apache-2.0
// What a job asks for that no node of the cluster has, or that the cluster's configuration switches off, in
// words for whoever submits it. Such a job is kept all the same: the nodes may be about to come. Pure.
#pragma once
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// Compares the job with the nodes only if the submitter `reads_nodes`.
void note_unmet_requirements(const State& state, const model::Job& job, bool reads_nodes,
                             std::vector<std::string>& notes);

}  // namespace drover::server
