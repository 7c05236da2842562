// SPDX-License-Identifier: Apache-2.0
// Checks whether a Nomad client's tasks could start again on this machine.
#pragma once
#include "migrate/node/convert.h"
#include "migrate/node/move.h"

namespace drover::migrate {

// Adds the findings to `summary`. `allocs` are those of `node.nomad`, in the same order.
void check_task_starts(const NodeContext& node, const std::vector<agent::PluginBlock>& plugins,
                       const std::vector<ConvertedAlloc>& allocs, NodeMove& summary);

}  // namespace drover::migrate
