// SPDX-License-Identifier: Apache-2.0
// Tells the members of a gang their ranks and where the others are. Pure.
#pragma once
#include "server-lite/scheduler/scheduler.h"

namespace drover::server::detail {

// After the plan has placed some of the gang. Ranks follow the order of the groups in the job and the numbers
// in the allocations' names, so a replacement has the rank of the one that it replaces. Members that go on
// running are updated in place, and their tasks have the new addresses from their next start on.
void assign_gang_ranks(Work& work, const std::string& gang);

}  // namespace drover::server::detail
