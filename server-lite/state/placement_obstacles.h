// SPDX-License-Identifier: Apache-2.0
// Puts the metrics of a failed placement into one line for users. Pure.
#pragma once
#include <string>
#include <string_view>

#include "server-lite/state/state.h"

namespace drover::server {

// Begins the shortage of a sticky volume whose data is elsewhere.
inline constexpr std::string_view kClaimedElsewhere = "claimed on another node,";

std::string placement_obstacles(const model::AllocationMetric& metric);

}  // namespace drover::server
