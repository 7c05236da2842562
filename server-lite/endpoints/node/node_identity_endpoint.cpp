// SPDX-License-Identifier: Apache-2.0
// The NodeIdentities service: signs introduction tokens and node identities.
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/node_identities.pb.h"
#include "server-lite/auth/node_tokens.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/node/node_admission.h"
#include "server-lite/leader/signer.h"
#include "server-lite/scheduler/reconcile/disconnect.h"

namespace drover::server {
namespace {

constexpr size_t kIntroducedNameBytesMax = 512;

Result<jwt::Claims> requested_introduction(const Replica& replica,
                                           const cluster::NodeIntroductionRequest& r) {
    const auto pool = r.node_pool().empty() ? std::string(model::kNodePoolDefault) : r.node_pool();
    DROVER_CHECK(check_node_pool_name(pool));
    if (r.node_name().size() > kIntroducedNameBytesMax)
        return make_error(Code::InvalidArgument, "NodeName has {} bytes, expected at most {}",
                          r.node_name().size(), kIntroducedNameBytesMax);
    if (r.ttl() < 0)
        return make_error(Code::InvalidArgument, "TTL is {}, expected a positive duration",
                          format_duration(r.ttl()));
    const auto& config = replica.config.client_introduction();
    const int64_t ttl_ns = r.ttl() == 0 ? config.default_identity_ttl() : r.ttl();
    return introduction_claims(replica, pool, r.node_name(), std::min(ttl_ns, config.max_identity_ttl()));
}

Result<jwt::Claims> requested_node_identity(const Replica& replica, const cluster::NodeIdentityRequest& r) {
    const auto state = replica.store.snapshot();
    DROVER_TRY(const auto node, authenticate_node(*state, r.node_id(), r.secret_id()));
    // A down or disconnected node cannot renew its identity. Otherwise an ineligible node could stay down
    // until it is garbage-collected, then use the identity to rejoin as eligible.
    if (is_cut_off(node.get()))
        return make_error(Code::FailedPrecondition, "node {} is {}: retry after its next heartbeat",
                          node->id(), node->status());
    return node_identity_claims(replica, *state, *node);
}

void sign_node_token(const DutyRef<Signer>& current_signer, const Result<jwt::Claims>& claims,
                     const Reply<cluster::NodeTokenResponse>& done) {
    if (!claims) return done(claims.error());
    const auto signer = current_signer();
    if (!signer) return done(no_leader_error());
    signer->active([claims, done](const Result<jwt::SigningKey>& key) {
        if (!key) return done(key.error());
        auto token = jwt::sign(*key, *claims);
        if (!token) return done(std::move(token).error());
        cluster::NodeTokenResponse response;
        response.set_jwt(std::move(*token));
        done(std::move(response));
    });
}

}  // namespace

void register_node_identity_endpoints(Endpoints& e, const DutyRef<Signer>& current_signer) {
    auto& replica = e.replica();
    e.handle<cluster::NodeIntroductionRequest, cluster::NodeTokenResponse>(
        "NodeIdentities.Introduce", [&replica, current_signer](auto r, auto done) {
            sign_node_token(current_signer, requested_introduction(replica, *r), done);
        });
    e.handle<cluster::NodeIdentityRequest, cluster::NodeTokenResponse>(
        "NodeIdentities.Renew", [&replica, current_signer](auto r, auto done) {
            sign_node_token(current_signer, requested_node_identity(replica, *r), done);
        });
}

}  // namespace drover::server
