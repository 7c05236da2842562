// SPDX-License-Identifier: Apache-2.0
// Validates a variable's path, items and lock.
#pragma once
#include "base/result.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::server {

struct State;

// Validates the request, and fills in the default namespace, lock TTL and lock delay. Fails with
// InvalidArgument.
Status admit_variable(const State& state, cluster::VariableWriteRequest& request);

}  // namespace drover::server
