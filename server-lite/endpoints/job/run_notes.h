// SPDX-License-Identifier: Apache-2.0
// Tells the submitter of a batch job what the submission does to the job's current run.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns warnings if `job` replaces running allocations, repeats finished ones, or starts nothing.
std::vector<std::string> run_notes(const State& state, const model::Job& existing, const model::Job& job);

}  // namespace drover::server
