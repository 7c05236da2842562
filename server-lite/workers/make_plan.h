// SPDX-License-Identifier: Apache-2.0
// Runs the scheduler for one assignment on this server's state.
#pragma once
#include "proto/cluster/scheduling.pb.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

// The state must have reached the assignment's min_index.
cluster::PlanOutcome make_plan(const Replica& replica, ServerMetrics& metrics,
                               const cluster::Assignment& assignment);

}  // namespace drover::server
