// SPDX-License-Identifier: Apache-2.0
// Follows chains of replacements: which predecessors an allocation waits for, where its disk is, and whether
// a finished allocation is still needed. Used for responses to clients and by garbage collection. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the allocation's predecessors and disk locations. The result contains tokens for fetching disks, so
// send it only to the allocation's own client.
model::Handover handover_of(const State& state, const AllocRecord& record);

// True while a replacement needs this finished allocation, for its disk or as a link to earlier predecessors.
bool needed_for_handover(const State& state, const AllocRecord& record);

}  // namespace drover::server
