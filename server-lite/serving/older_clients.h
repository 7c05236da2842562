// SPDX-License-Identifier: Apache-2.0
// Infers what serves where no report is stored: for clients before 0.5.0, and below feature level 5. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Reads the allocation's task events and its checks in the built-in catalog. `since` stays 0.
model::Serving infer_serving(const State& state, const AllocRecord& record);

}  // namespace drover::server
