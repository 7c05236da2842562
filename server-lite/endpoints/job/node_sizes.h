// SPDX-License-Identifier: Apache-2.0
// What nodes have to offer, and what is in use. The answers do not depend on who asks. Pure.
#pragma once
#include "proto/agent/config.pb.h"
#include "proto/cluster/runs.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

// Nodes that are down do not count.
Result<cluster::NodeSizesResponse> node_sizes(const agentconfig::Server& config, const State& state,
                                              const cluster::NodeSizesRequest& request);
model::NodeAllocated allocated_on(const State& state, const model::Node& node);

}  // namespace drover::server
