// SPDX-License-Identifier: Apache-2.0
// Finds the run that a request names by its ID or number. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the ID of the run whose number is `name`. Returns `name` if there is none, or if it is an ID
// itself.
std::string run_id_by_number(const State& state, const std::string& ns, const std::string& name);
// Does the same, but fails if the number could also mean another run: as the unique prefix of its ID, which
// the CLI accepts, or as the name that it was submitted with.
Result<std::string> resolve_run_id(const State& state, const std::string& ns, const std::string& name);

}  // namespace drover::server
