// SPDX-License-Identifier: Apache-2.0
// Warns the submitter about job requirements that no node meets or that the scheduler configuration disables.
// The job is still accepted, since suitable nodes may join later. Pure.
#pragma once
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// Appends the warnings to `notes`. Warnings that reveal node details are included only if `reads_nodes` says
// that the submitter may read nodes.
void note_unmet_requirements(const State& state, const model::Job& job, bool reads_nodes,
                             std::vector<std::string>& notes);

}  // namespace drover::server
