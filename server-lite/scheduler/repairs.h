// SPDX-License-Identifier: Apache-2.0
// The cluster as it would be if its nodes were repaired and back in service. It tells a job that waits for a
// repair from one that never fits. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns a clause that names the node and what keeps work off it, or an empty string if nothing does. Of
// several conditions, it names one that concerns the job.
std::string describe_outage(const model::Node& node, const model::Job& job, int64_t now);

struct RepairedCluster {
    State state;
    std::vector<NodePtr> nodes;  // those that were repaired, as they really are
};
// Repairs only nodes that the job could then use.
RepairedCluster repair_nodes(const State& state, const model::Job& job, int64_t now);

}  // namespace drover::server
