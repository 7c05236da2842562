// SPDX-License-Identifier: Apache-2.0
// Puts the metrics of a failed placement into one line for users. Pure.
#pragma once
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

std::string placement_obstacles(const model::AllocationMetric& metric);

}  // namespace drover::server
