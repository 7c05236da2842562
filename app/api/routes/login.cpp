// SPDX-License-Identifier: Apache-2.0
// /v1/acl/*: auth methods, binding rules, logins and one-time tokens.
#include "api/routes/acl.h"
#include "api/server/router.h"
#include "proto/cluster/login.pb.h"

namespace drover::api {
namespace {

void put_auth_method(const ExchangePtr& exchange) {
    cluster::PutAuthMethodRequest request;
    if (!read_body(exchange, *request.mutable_method())) return;
    if (!exchange->args.empty() && request.method().name() != exchange->args[0])
        return exchange->fail(400, "ACL auth method name does not match the request path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Login.PutAuthMethod", std::move(request), &cluster::AuthMethodResponse::method);
}

void put_binding_rule(const ExchangePtr& exchange) {
    cluster::PutBindingRuleRequest request;
    if (!read_body(exchange, *request.mutable_rule())) return;
    if (!exchange->args.empty() && request.rule().id() != exchange->args[0])
        return exchange->fail(400, "ACL binding rule ID does not match the request path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Login.PutBindingRule", std::move(request), &cluster::BindingRuleResponse::rule);
}

void make_one_time_token(const ExchangePtr& exchange) {
    call_acl<cluster::OneTimeTokenResponse>(exchange, "Login.MakeOneTimeToken", about_region(exchange),
                                            answer_json);
}

void exchange_one_time_token(const ExchangePtr& exchange) {
    cluster::OneTimeExchangeRequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::TokenResponse>(
        exchange, "Login.ExchangeOneTimeToken", std::move(request),
        [](const ExchangePtr& on, const auto& made) {
            on->reply_json(fmt::format(R"({{"Token":{}}})", model::json::encode(made.token())));
        });
}

constexpr Route kLoginRoutes[] = {
    {"GET", "/v1/acl/auth-methods", list_acl("Login.AuthMethods").returns("methods")},
    {"PUT", "/v1/acl/auth-method", put_auth_method},
    {"GET", "/v1/acl/auth-method/*",
     get_acl("Login.GetAuthMethod").returns("method").or_404("ACL auth-method not found")},
    {"PUT", "/v1/acl/auth-method/*", put_auth_method},
    {"DELETE", "/v1/acl/auth-method/*", remove_acl("Login.DeleteAuthMethod")},
    {"GET", "/v1/acl/binding-rules", list_acl("Login.BindingRules").returns("rules")},
    {"PUT", "/v1/acl/binding-rule", put_binding_rule},
    {"GET", "/v1/acl/binding-rule/*",
     get_acl("Login.GetBindingRule").returns("rule").or_404("ACL binding rule not found")},
    {"PUT", "/v1/acl/binding-rule/*", put_binding_rule},
    {"DELETE", "/v1/acl/binding-rule/*", remove_acl("Login.DeleteBindingRule")},
    {"PUT", "/v1/acl/login", acl_rpc<cluster::JwtLoginRequest>("Login.WithJwt").body().returns("token")},
    {"PUT", "/v1/acl/oidc/auth-url", acl_rpc<cluster::OidcUrlRequest>("Login.OidcUrl").body()},
    {"PUT", "/v1/acl/oidc/complete-auth",
     acl_rpc<cluster::OidcCompleteRequest>("Login.OidcComplete").body().returns("token")},
    {"PUT", "/v1/acl/token/onetime", make_one_time_token},
    {"PUT", "/v1/acl/token/onetime/exchange", exchange_one_time_token},
};

}  // namespace

std::span<const Route> login_routes() {
    return kLoginRoutes;
}

}  // namespace drover::api
