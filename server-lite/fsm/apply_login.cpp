// SPDX-License-Identifier: Apache-2.0
// Applies changes to auth methods, binding rules and one-time tokens.
#include "server-lite/fsm/apply_parts.h"

namespace drover::server {
namespace {

Status check_defaults(const State& state, const cmd::LoginChange& change) {
    Status status;
    for (const auto& method : change.auth_methods())
        if (method.default_())
            state.auth_methods.each([&](std::string_view name, const RowPtr<AuthMethods>& other) {
                if (other->default_() && name != method.name())
                    status =
                        make_error(Code::InvalidArgument, "auth method \"{}\" is already the default", name);
            });
    return status;
}

void make_one_time(StateWriter& w, const model::OneTimeToken& token) {
    std::vector<std::string> old;
    w.state().one_time_tokens.each([&](std::string_view accessor, const RowPtr<OneTimeTokens>& other) {
        if (other->expires_at() <= w.time()) old.emplace_back(accessor);
    });
    for (const auto& accessor : old) w.remove<OneTimeTokens>(accessor);
    put_row<OneTimeTokens>(w, token);
}

// Marks a one-time token as used. The token stays in the state until it expires, so that a retry of the same
// request can be answered.
Status use_one_time(StateWriter& w, const std::string& secret) {
    for (const auto& found : w.state().one_time_tokens.in(OneTimeTokens::BySecret, secret)) {
        if (found->used() || found->expires_at() <= w.time()) break;
        auto token = *found;
        token.set_used(true);
        put_row<OneTimeTokens>(w, std::move(token));
        return {};
    }
    return make_error(Code::PermissionDenied, "the one-time token is not valid: it was used, or has expired");
}

}  // namespace

Status login_change(StateWriter& w, const cmd::LoginChange& change) {
    if (!change.copied()) DROVER_CHECK(check_defaults(w.state(), change));
    if (!change.exchanged().empty()) DROVER_CHECK(use_one_time(w, change.exchanged()));
    for (const auto& method : change.auth_methods()) put_row<AuthMethods>(w, method);
    for (const auto& rule : change.binding_rules()) put_row<BindingRules>(w, rule);
    for (const auto& name : change.removed_auth_methods()) w.remove<AuthMethods>(name);
    for (const auto& id : change.removed_binding_rules()) w.remove<BindingRules>(id);
    if (change.has_one_time_token()) make_one_time(w, change.one_time_token());
    return {};
}

}  // namespace drover::server
