// SPDX-License-Identifier: Apache-2.0
// normalize_job() removes empty group consul blocks, because Nomad 1.9 adds one to every group and later
// versions keep it. Only a job's source tells whether its author wrote the block.
#pragma once
#include "server-lite/state/state.h"

namespace drover::migrate {

// Restores the blocks that the stored HCL sources declare, in jobs, their versions and their allocations.
void restore_consul_blocks(server::State& state);

}  // namespace drover::migrate
