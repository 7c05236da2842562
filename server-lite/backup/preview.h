// SPDX-License-Identifier: Apache-2.0
// Lists the effects of a restore by applying it to a copy of the state. Pure.
#pragma once
#include "proto/cluster/restore.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

// `missing_keys` are the root keys that a forced restore would go without.
cluster::RestorePreview preview_effects(const State& current, const State& saved, int64_t now,
                                        const std::vector<std::string>& missing_keys = {});

}  // namespace drover::server
