// SPDX-License-Identifier: Apache-2.0
// Applies changes to ACL policies, tokens and roles.
#include "server-lite/fsm/apply_access.h"

#include "base/error_reason.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

Status check_bootstrap(const State& state, uint64_t reset_index) {
    const auto before = state.access_bootstrap.get("");
    if (before && before->index() != reset_index)
        return make_error(Code::FailedPrecondition, ErrorReason::AclBootstrapDone,
                          "ACL bootstrap already done (reset index: {})", before->index());
    return {};
}

Status bootstrap_acls(StateWriter& w, uint64_t reset_index) {
    DROVER_CHECK(check_bootstrap(w.state(), reset_index));
    cmd::AccessBootstrap now;
    now.set_index(w.index());
    w.put<AccessBootstrap>(std::make_shared<const cmd::AccessBootstrap>(now));
    return {};
}

Status check_role_names(const State& state, const cmd::AccessChange& change) {
    for (const auto& role : change.roles())
        for (const auto& other : state.access_roles.in(AccessRoles::ByName, role.name()))
            if (other->id() != role.id())
                return make_error(Code::InvalidArgument, "role with name {} already exists", role.name());
    return {};
}

}  // namespace

Status check_token_change(const State& state, const cmd::AccessChange& change) {
    // Check the bootstrap first. Anyone may attempt one, so its error must not reveal whether a secret is in
    // use.
    if (change.bootstrap()) DROVER_CHECK(check_bootstrap(state, change.reset_index()));
    for (const auto& token : change.tokens()) {
        const auto before = state.access_tokens.get(token.accessor_id());
        if (before && before->secret_id() == token.secret_id()) continue;
        const auto others = state.access_tokens.in(AccessTokens::BySecret, token.secret_id());
        if (!others.empty())
            return make_error(Code::InvalidArgument,
                              "token {} already has this SecretID: delete it first, or use another secret",
                              others.front()->accessor_id());
    }
    return {};
}

Status access_change(StateWriter& w, const cmd::AccessChange& change) {
    if (!change.copied() && has(w.state(), Feature::UniqueTokenSecrets))
        DROVER_CHECK(check_token_change(w.state(), change));
    if (change.bootstrap()) DROVER_CHECK(bootstrap_acls(w, change.reset_index()));
    if (!change.copied()) DROVER_CHECK(check_role_names(w.state(), change));
    for (const auto& policy : change.policies()) put_row<AccessPolicies>(w, policy);
    for (const auto& token : change.tokens()) put_row<AccessTokens>(w, token);
    for (const auto& role : change.roles()) put_row<AccessRoles>(w, role);
    for (const auto& name : change.removed_policies()) w.remove<AccessPolicies>(name);
    for (const auto& accessor : change.removed_tokens()) w.remove<AccessTokens>(accessor);
    for (const auto& id : change.removed_roles()) w.remove<AccessRoles>(id);
    return {};
}

}  // namespace drover::server
