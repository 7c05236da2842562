// SPDX-License-Identifier: Apache-2.0
// Decides whether a node may register, and which parts of its registration the servers accept.
#pragma once
#include "proto/cluster/cluster.pb.h"
#include "server-lite/auth/token_resolver.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

// Clears the fields that servers set, and the CSI plugins that no allocation on the node provides.
void sanitize_registration(const State& state, model::Node& node);

// Enforces the `server.client_introduction` setting, which can require a signed token from a node that is new
// or changes its pool. `node` is the request's node with defaults filled in. If the node is already
// registered, the caller must have verified its secret. An enrolled machine is admitted to its join token's
// pool, and no other.
Status check_introduction(const Replica& replica, TokenResolver& resolver, const State& state,
                          const model::Node& node, const cluster::NodeRegisterRequest& request);

// Fails unless `name` is a valid name for a pool that nodes can join.
Status check_node_pool_name(const std::string& name);

}  // namespace drover::server
