// SPDX-License-Identifier: Apache-2.0
// The claims and lifetimes of introduction tokens and node identities. Neither is an ACL token: they only
// admit a node to a node pool (endpoints/node/node_admission.h).
#pragma once
#include "jwt/token.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

bool requires_introduction(const Replica& replica);

jwt::Claims introduction_claims(const Replica& replica, const std::string& pool, const std::string& name,
                                int64_t ttl_ns);
jwt::Claims node_identity_claims(const Replica& replica, const State& state, const model::Node& node);

// Both functions fail with Unauthenticated if the token is invalid or expired, and with PermissionDenied if
// it was issued for another pool or node.
Status verify_introduction(const Replica& replica, const State& state, const std::string& token,
                           const model::Node& node);
Status verify_node_identity(const Replica& replica, const State& state, const std::string& token,
                            const model::Node& node);

// Returns true if nodes need a token to register, and tokens signed before the last key rotation may not have
// expired yet.
bool nodes_need_old_keys(const Replica& replica, const State& state);

}  // namespace drover::server
