// SPDX-License-Identifier: Apache-2.0
// /v1/acl/*: auth methods, binding rules, logins and one-time tokens.
#include "api/routes/acl.h"
#include "api/server/router.h"
#include "proto/cluster/login.pb.h"

namespace drover::api {
namespace {

// ---- auth methods

void list_auth_methods(const ExchangePtr& exchange) {
    list_acl(exchange, "Login.AuthMethods", &cluster::AuthMethodListResponse::methods);
}
void get_auth_method(const ExchangePtr& exchange) {
    get_acl(exchange, "Login.GetAuthMethod", exchange->args[0], "ACL auth-method not found",
            &cluster::AuthMethodResponse::has_method, &cluster::AuthMethodResponse::method);
}
void put_auth_method(const ExchangePtr& exchange) {
    cluster::PutAuthMethodRequest request;
    if (!read_body(exchange, *request.mutable_method())) return;
    if (!exchange->args.empty() && request.method().name() != exchange->args[0])
        return exchange->fail(400, "ACL auth method name does not match that of the path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Login.PutAuthMethod", std::move(request), &cluster::AuthMethodResponse::method);
}
void delete_auth_method(const ExchangePtr& exchange) {
    remove_acl(exchange, "Login.DeleteAuthMethod");
}

// ---- binding rules

void list_binding_rules(const ExchangePtr& exchange) {
    list_acl(exchange, "Login.BindingRules", &cluster::BindingRuleListResponse::rules);
}
void get_binding_rule(const ExchangePtr& exchange) {
    get_acl(exchange, "Login.GetBindingRule", exchange->args[0], "ACL binding rule not found",
            &cluster::BindingRuleResponse::has_rule, &cluster::BindingRuleResponse::rule);
}
void put_binding_rule(const ExchangePtr& exchange) {
    cluster::PutBindingRuleRequest request;
    if (!read_body(exchange, *request.mutable_rule())) return;
    if (!exchange->args.empty() && request.rule().id() != exchange->args[0])
        return exchange->fail(400, "ACL binding rule ID does not match that of the path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Login.PutBindingRule", std::move(request), &cluster::BindingRuleResponse::rule);
}
void delete_binding_rule(const ExchangePtr& exchange) {
    remove_acl(exchange, "Login.DeleteBindingRule");
}

// ---- logins

void jwt_login(const ExchangePtr& exchange) {
    cluster::JwtLoginRequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Login.WithJwt", std::move(request), &cluster::TokenResponse::token);
}
void oidc_url(const ExchangePtr& exchange) {
    cluster::OidcUrlRequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::OidcUrlResponse>(
        exchange, "Login.OidcUrl", std::move(request),
        [](const ExchangePtr& on, const auto& made) { on->reply_json(model::json::encode(made)); });
}
void oidc_complete(const ExchangePtr& exchange) {
    cluster::OidcCompleteRequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Login.OidcComplete", std::move(request), &cluster::TokenResponse::token);
}

// ---- one-time tokens

void make_one_time_token(const ExchangePtr& exchange) {
    call_acl<cluster::OneTimeTokenResponse>(
        exchange, "Login.MakeOneTimeToken", about_region(exchange),
        [](const ExchangePtr& on, const auto& made) { on->reply_json(model::json::encode(made)); });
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
    {"GET", "/v1/acl/auth-methods", list_auth_methods},
    {"PUT", "/v1/acl/auth-method", put_auth_method},
    {"GET", "/v1/acl/auth-method/*", get_auth_method},
    {"PUT", "/v1/acl/auth-method/*", put_auth_method},
    {"DELETE", "/v1/acl/auth-method/*", delete_auth_method},
    {"GET", "/v1/acl/binding-rules", list_binding_rules},
    {"PUT", "/v1/acl/binding-rule", put_binding_rule},
    {"GET", "/v1/acl/binding-rule/*", get_binding_rule},
    {"PUT", "/v1/acl/binding-rule/*", put_binding_rule},
    {"DELETE", "/v1/acl/binding-rule/*", delete_binding_rule},
    {"PUT", "/v1/acl/login", jwt_login},
    {"PUT", "/v1/acl/oidc/auth-url", oidc_url},
    {"PUT", "/v1/acl/oidc/complete-auth", oidc_complete},
    {"PUT", "/v1/acl/token/onetime", make_one_time_token},
    {"PUT", "/v1/acl/token/onetime/exchange", exchange_one_time_token},
};

}  // namespace

std::span<const Route> login_routes() {
    return kLoginRoutes;
}

}  // namespace drover::api
