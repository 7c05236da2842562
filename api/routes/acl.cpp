// SPDX-License-Identifier: Apache-2.0
// /v1/acl/*: policies, tokens and roles.
#include "api/routes/acl.h"
#include "api/server/router.h"
#include "api/server/services.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::api {
namespace {

void bootstrap(const ExchangePtr& exchange) {
    cluster::AccessBootstrapRequest request;
    if (!trim(exchange->request.body).empty() && !read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Access.Bootstrap", std::move(request), &cluster::TokenResponse::token);
}

// ---- policies

void list_policies(const ExchangePtr& exchange) {
    list_acl(exchange, "Access.Policies", &cluster::PolicyListResponse::policies);
}
void own_policies(const ExchangePtr& exchange) {
    if (token_of(exchange->request).empty()) return exchange->fail(403, "Permission denied");
    list_policies(exchange);
}
void get_policy(const ExchangePtr& exchange) {
    get_acl(exchange, "Access.GetPolicy", exchange->args[0], "ACL policy not found",
            &cluster::PolicyResponse::has_policy, &cluster::PolicyResponse::policy);
}
void put_policy(const ExchangePtr& exchange) {
    cluster::PutPolicyRequest request;
    if (!read_body(exchange, *request.mutable_policy())) return;
    if (request.policy().name() != exchange->args[0])
        return exchange->fail(400,
                              fmt::format("ACL policy name \"{}\" does not match that of the path, \"{}\"",
                                          request.policy().name(), exchange->args[0]));
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::WriteMeta>(exchange, "Access.PutPolicy", std::move(request), answer_done);
}
void delete_policy(const ExchangePtr& exchange) {
    remove_acl(exchange, "Access.DeletePolicy");
}

// ---- tokens

void list_tokens(const ExchangePtr& exchange) {
    list_acl(exchange, "Access.Tokens", &cluster::TokenListResponse::tokens);
}
void get_token(const ExchangePtr& exchange) {
    get_acl(exchange, "Access.GetToken", exchange->args[0], "ACL token not found",
            &cluster::TokenResponse::has_token, &cluster::TokenResponse::token);
}
void own_token(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    call_acl<cluster::TokenResponse>(
        exchange, "Access.WhoAmI", std::move(request), [](const ExchangePtr& on, const auto& found) {
            if (!found.has_token()) return on->fail(404, "ACL token not found", meta_headers(found.meta()));
            on->reply_json(model::json::encode(found.token()), meta_headers(found.meta()));
        });
}
void own_capabilities(const ExchangePtr& exchange) {
    cluster::ACLCapabilitiesRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_variable_path(exchange->request.param_or("path", ""));
    call_acl<cluster::ACLCapabilitiesResponse>(
        exchange, "Access.Capabilities", std::move(request), [](const ExchangePtr& on, auto found) {
            const auto& config = on->services.options.agent.config;
            found.set_region(on->request.param_or("region", config ? config()->region() : ""));
            on->reply_json(model::json::encode(found), meta_headers(found.meta()));
        });
}
void put_token(const ExchangePtr& exchange) {
    cluster::PutTokenRequest request;
    if (!read_body(exchange, *request.mutable_token())) return;
    if (!exchange->args.empty() && request.token().accessor_id() != exchange->args[0])
        return exchange->fail(400, "Token accessor ID does not match that of the path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Access.PutToken", std::move(request), &cluster::TokenResponse::token);
}
void delete_token(const ExchangePtr& exchange) {
    remove_acl(exchange, "Access.DeleteToken");
}

// ---- roles

void list_roles(const ExchangePtr& exchange) {
    list_acl(exchange, "Access.Roles", &cluster::RoleListResponse::roles);
}
void get_role(const ExchangePtr& exchange) {
    get_acl(exchange, "Access.GetRole", exchange->args[0], "ACL role not found",
            &cluster::RoleResponse::has_role, &cluster::RoleResponse::role);
}
void put_role(const ExchangePtr& exchange) {
    cluster::PutRoleRequest request;
    if (!read_body(exchange, *request.mutable_role())) return;
    if (!exchange->args.empty() && request.role().id() != exchange->args[0])
        return exchange->fail(400, "ACL role ID does not match that of the path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Access.PutRole", std::move(request), &cluster::RoleResponse::role);
}
void delete_role(const ExchangePtr& exchange) {
    remove_acl(exchange, "Access.DeleteRole");
}

constexpr Route kAccessRoutes[] = {
    {"PUT", "/v1/acl/bootstrap", bootstrap},
    {"GET", "/v1/acl/policies", list_policies},
    {"GET", "/v1/acl/policy/self", own_policies},
    {"GET", "/v1/acl/policy/*", get_policy},
    {"PUT", "/v1/acl/policy/*", put_policy},
    {"DELETE", "/v1/acl/policy/*", delete_policy},
    {"GET", "/v1/acl/tokens", list_tokens},
    {"PUT", "/v1/acl/token", put_token},
    {"GET", "/v1/acl/token/self", own_token},
    {"GET", "/v1/acl/token/*", get_token},
    {"PUT", "/v1/acl/token/*", put_token},
    {"DELETE", "/v1/acl/token/*", delete_token},
    {"GET", "/v1/acl/roles", list_roles},
    {"PUT", "/v1/acl/role", put_role},
    {"GET", "/v1/acl/role/name/*", get_role},
    {"GET", "/v1/acl/role/*", get_role},
    {"PUT", "/v1/acl/role/*", put_role},
    {"DELETE", "/v1/acl/role/*", delete_role},
    {"GET", "/v1/acl/capabilities", own_capabilities},
    {"*", "/v1/acl/**", not_supported},
};

}  // namespace

std::span<const Route> access_routes() {
    return kAccessRoutes;
}

}  // namespace drover::api
