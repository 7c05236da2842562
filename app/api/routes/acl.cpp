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

constexpr RpcRoute kListPolicies = list_acl("Access.Policies").returns("policies");

void own_policies(const ExchangePtr& exchange) {
    if (token_of(exchange->request).empty()) return exchange->fail(permission_denied_error());
    kListPolicies.serve(exchange);
}

void put_policy(const ExchangePtr& exchange) {
    cluster::PutPolicyRequest request;
    if (!read_body(exchange, *request.mutable_policy())) return;
    if (request.policy().name() != exchange->args[0])
        return exchange->fail(400,
                              fmt::format("ACL policy name \"{}\" does not match \"{}\" in the request path",
                                          request.policy().name(), exchange->args[0]));
    read_write(exchange, *request.mutable_write());
    call_acl<cluster::WriteMeta>(exchange, "Access.PutPolicy", std::move(request), answer_done);
}

void own_capabilities(const ExchangePtr& exchange) {
    cluster::ACLCapabilitiesRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_variable_path(exchange->request.param_or("path", ""));
    call_acl<cluster::ACLCapabilitiesResponse>(
        exchange, "Access.Capabilities", std::move(request), [](const ExchangePtr& on, auto& found) {
            const auto& config = on->services.options.agent.config;
            found.set_region(on->request.param_or("region", config ? config()->region() : ""));
            on->reply_json(model::json::encode(found), meta_headers(found.meta()));
        });
}

void put_token(const ExchangePtr& exchange) {
    cluster::PutTokenRequest request;
    if (!read_body(exchange, *request.mutable_token())) return;
    if (!exchange->args.empty() && request.token().accessor_id() != exchange->args[0])
        return exchange->fail(400, "Token accessor ID does not match the request path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Access.PutToken", std::move(request), &cluster::TokenResponse::token);
}

void put_role(const ExchangePtr& exchange) {
    cluster::PutRoleRequest request;
    if (!read_body(exchange, *request.mutable_role())) return;
    if (!exchange->args.empty() && request.role().id() != exchange->args[0])
        return exchange->fail(400, "ACL role ID does not match the request path");
    read_write(exchange, *request.mutable_write());
    write_acl(exchange, "Access.PutRole", std::move(request), &cluster::RoleResponse::role);
}

constexpr Route kAccessRoutes[] = {
    {"PUT", "/v1/acl/bootstrap", bootstrap},
    {"GET", "/v1/acl/policies", kListPolicies},
    {"GET", "/v1/acl/policy/self", own_policies},
    {"GET", "/v1/acl/policy/*", get_acl("Access.GetPolicy").returns("policy").or_404("ACL policy not found")},
    {"PUT", "/v1/acl/policy/*", put_policy},
    {"DELETE", "/v1/acl/policy/*", remove_acl("Access.DeletePolicy")},
    {"GET", "/v1/acl/tokens", list_acl("Access.Tokens").returns("tokens")},
    {"PUT", "/v1/acl/token", put_token},
    {"GET", "/v1/acl/token/self",
     acl_rpc<cluster::ListRequest>("Access.WhoAmI").returns("token").or_404("ACL token not found")},
    {"GET", "/v1/acl/token/*", get_acl("Access.GetToken").returns("token").or_404("ACL token not found")},
    {"PUT", "/v1/acl/token/*", put_token},
    {"DELETE", "/v1/acl/token/*", remove_acl("Access.DeleteToken")},
    {"GET", "/v1/acl/roles", list_acl("Access.Roles").returns("roles")},
    {"PUT", "/v1/acl/role", put_role},
    {"GET", "/v1/acl/role/name/*", get_acl("Access.GetRole").returns("role").or_404("ACL role not found")},
    {"GET", "/v1/acl/role/*", get_acl("Access.GetRole").returns("role").or_404("ACL role not found")},
    {"PUT", "/v1/acl/role/*", put_role},
    {"DELETE", "/v1/acl/role/*", remove_acl("Access.DeleteRole")},
    {"GET", "/v1/acl/capabilities", own_capabilities},
    {"*", "/v1/acl/**", not_supported},
};

}  // namespace

std::span<const Route> access_routes() {
    return kAccessRoutes;
}

}  // namespace drover::api
