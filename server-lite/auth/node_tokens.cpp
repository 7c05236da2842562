// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/node_tokens.h"

#include "proto/agent/config.pb.h"
#include "server-lite/auth/cluster_token.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

constexpr const char* kPoolClaim = "nomad_node_pool";
constexpr const char* kNodeNameClaim = "nomad_node_name";  // only introduction tokens have it
constexpr const char* kNodeIdClaim = "nomad_node_id";      // only node identities have it

jwt::Claims node_token_claims(const Replica& replica, std::string_view kind, const std::string& pool,
                              const std::string& subject, int64_t ttl_ns) {
    const int64_t now = replica.runtime.unix_now() / kSecond;
    auto claims = jwt::Claims::object();
    claims["aud"] = kClusterAudience;
    claims["sub"] = fmt::format("{}:{}:{}:{}:default", kind, replica.region, pool, subject);
    claims["jti"] = replica.runtime.new_uuid();
    claims["iat"] = claims["nbf"] = now;
    claims["exp"] = now + std::max<int64_t>(ttl_ns / kSecond, 1);
    claims[kPoolClaim] = pool;
    return claims;
}

// Verifies the JWT, and checks that it is for node pool `pool` and that its `claim` is `expected` or empty.
Status verify_node_token(const Replica& replica, const State& state, const std::string& token,
                         const std::string& pool, const char* claim, const std::string& expected) {
    DROVER_TRY(const auto claims, verify_cluster_token(state, token, replica.runtime.unix_now(), 0));
    if (!claims.contains(claim))
        return make_error(Code::Unauthenticated, "the token is of another kind: it has no {} claim", claim);
    if (const std::string found = claims.value(kPoolClaim, ""); found != pool)
        return make_error(Code::PermissionDenied, "the token is for node pool {:?}", found);
    if (const std::string found = claims.value(claim, ""); !found.empty() && found != expected)
        return make_error(Code::PermissionDenied, "the token is for node {:?}", found);
    return {};
}

}  // namespace

bool requires_introduction(const Replica& replica) {
    return replica.config.client_introduction().enforcement() == "strict";
}

jwt::Claims introduction_claims(const Replica& replica, const std::string& pool, const std::string& name,
                                int64_t ttl_ns) {
    auto claims = node_token_claims(replica, "node-introduction", pool, name, ttl_ns);
    claims[kNodeNameClaim] = name;
    return claims;
}

jwt::Claims node_identity_claims(const Replica& replica, const State& state, const model::Node& node) {
    const auto pool = state.node_pools.get(node.node_pool());
    auto claims = node_token_claims(replica, "node", node.node_pool(), node.id(),
                                    pool ? pool->node_identity_ttl() : kDefaultNodeIdentityTtl);
    claims[kNodeIdClaim] = node.id();
    claims["nomad_node_datacenter"] = node.datacenter();
    if (!node.node_class().empty()) claims["nomad_node_class"] = node.node_class();
    return claims;
}

Status verify_introduction(const Replica& replica, const State& state, const std::string& token,
                           const model::Node& node) {
    return verify_node_token(replica, state, token, node.node_pool(), kNodeNameClaim, node.name());
}

Status verify_node_identity(const Replica& replica, const State& state, const std::string& token,
                            const model::Node& node) {
    return verify_node_token(replica, state, token, node.node_pool(), kNodeIdClaim, node.id());
}

bool nodes_need_old_keys(const Replica& replica, const State& state) {
    const auto active = state.active_root_key();
    if (!active || !requires_introduction(replica)) return false;
    int64_t longest =
        std::max<int64_t>(kDefaultNodeIdentityTtl, replica.config.client_introduction().max_identity_ttl());
    state.node_pools.each([&](std::string_view, const RowPtr<NodePools>& pool) {
        longest = std::max(longest, pool->node_identity_ttl());
    });
    return replica.runtime.unix_now() - std::max(active->create_time(), active->publish_time()) < longest;
}

}  // namespace drover::server
