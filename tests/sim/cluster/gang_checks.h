// SPDX-License-Identifier: Apache-2.0
// Invariants of gangs and arrays.
#pragma once
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server::sim {

struct GangFindings {
    std::vector<std::string> violations;  // never allowed
    std::vector<std::string> incomplete;  // gangs that hold resources without being whole; allowed briefly
};
GangFindings check_gangs_and_arrays(const State& state);

}  // namespace drover::server::sim
