// SPDX-License-Identifier: Apache-2.0
// Prints a client's stored state, for `operator client-state`.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::agent {

// Returns the allocations and tasks as JSON. `directory` is the data directory or the client's state
// directory. Omits the private state of drivers and hooks, which may contain secrets.
Result<std::string> dump_client_state(const std::string& directory);

}  // namespace drover::agent
