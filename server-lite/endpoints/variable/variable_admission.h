// SPDX-License-Identifier: Apache-2.0
// What a variable may be called and may hold. Pure.
#pragma once
#include "base/result.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::server {

struct State;

// Also completes the request: the namespace, and how long a new lock is held. InvalidArgument.
Status admit_variable(const State& state, cluster::VariableWriteRequest& request);

}  // namespace drover::server
