// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <algorithm>

#include "drover/types.h"

namespace drover::sdk {

// Returns a driver's declared isolation level, or a lower one if its other capabilities contradict that.
inline Isolation enforceable_isolation(const Capabilities& capabilities) {
    const bool joins_networks = std::ranges::count(capabilities.network_modes, NetworkMode::Group) > 0;
    return joins_networks ? capabilities.isolation : std::min(capabilities.isolation, Isolation::Baseline);
}

}  // namespace drover::sdk
