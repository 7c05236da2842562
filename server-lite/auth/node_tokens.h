// SPDX-License-Identifier: Apache-2.0
// The claims and lifetimes of introduction tokens and node identities. Neither is an ACL token: they only
// admit a node to a node pool (endpoints/node/node_admission.h).
#pragma once
#include "jwt/token.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

inline constexpr int64_t kDefaultNodeIdentityTtl = 24 * kHour;

bool requires_introduction(const Replica& replica);

jwt::Claims introduction_claims(const Replica& replica, const std::string& pool, const std::string& name,
                                int64_t ttl_ns);
jwt::Claims node_identity_claims(const Replica& replica, const State& state, const model::Node& node);

// Unauthenticated if the token is invalid or expired; PermissionDenied if it is for another pool or node.
Status verify_introduction(const Replica& replica, const State& state, const std::string& token,
                           const model::Node& node);
Status verify_node_identity(const Replica& replica, const State& state, const std::string& token,
                            const model::Node& node);

// True while a node may need a token that was signed before the last key rotation.
bool nodes_need_old_keys(const Replica& replica, const State& state);

}  // namespace drover::server
