// SPDX-License-Identifier: Apache-2.0
// Decides which RPCs a cluster serves while it is on hold. A cluster that was imported from Nomad is on hold
// until an operator releases it, so that going back to Nomad's own state loses nothing. leader/leader.h
// suspends the background work.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Fails if the cluster is on hold, unless the RPC is a query or is explicitly allowed.
Status check_hold(const State& state, const google::protobuf::MethodDescriptor& method,
                  const google::protobuf::Message& request);

}  // namespace drover::server
