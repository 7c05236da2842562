// SPDX-License-Identifier: Apache-2.0
// Gives each member of a gang its rank and the addresses of its peers. Pure.
#pragma once
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server::detail {

// Assigns ranks and peer addresses to a gang's members; call it after the plan has placed them. Ranks follow
// the group order and the allocation index, so a replacement keeps its predecessor's rank. Running members
// are updated in place, and their tasks see the new addresses at their next start. All also record
// `warnings`.
void assign_gang_ranks(Work& work, const std::string& gang, const std::vector<std::string>& warnings);

}  // namespace drover::server::detail
