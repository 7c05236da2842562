// SPDX-License-Identifier: Apache-2.0
// The verbs that show and control who is in a node pool.
#pragma once
#include "cli/framework/command.h"

namespace drover::cli {

int node_pool_nodes(Invocation& in);
int node_pool_jobs(Invocation& in);
void add_node_access_verbs(std::vector<Command>& all);

}  // namespace drover::cli
