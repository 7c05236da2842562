// SPDX-License-Identifier: Apache-2.0
// The command `setup consul`.
#include "agent/integrations/consul/options.h"
#include "cli/framework/support.h"
#include "cli/setup/provision.h"
#include "http/url.h"
#include "proto/agent/config.pb.h"

namespace drover::cli {
namespace {

using nlohmann::json;

constexpr const char* kConsulMethod = "nomad-workloads";
constexpr const char* kConsulPolicy = "policy-nomad-tasks";

// Describes an ACL object. `kind` and `list` are the path segments of its endpoints.
ProvisionedObject consul_object(const AdminApi& consul, const std::string& kind, const std::string& list,
                                const json& body) {
    const auto find = [&consul, kind, list, body]() -> Result<std::string> {
        DROVER_TRY(const auto all, consul.call("GET", "acl/" + list));
        for (const auto& item : all) {
            const auto same = [&](const char* key) {
                return string_at(item, {key}) == string_at(body, {key});
            };
            // Binding rules have no name, and auth methods have no ID.
            if (same("Name") && same("AuthMethod") && same("BindType") && same("BindName"))
                return "acl/" + kind + "/" +
                       http::escape_segment(string_at(item, {item.contains("ID") ? "ID" : "Name"}));
        }
        return std::string();
    };
    return {kind + " " + string_at(body, {body.contains("Name") ? "Name" : "BindName"}), find, "acl/" + kind,
            [body] { return body; }};
}

json consul_auth_method(const std::string& jwks_url, const std::string& ca) {
    json config = {{"JWKSURL", jwks_url},
                   {"JWTSupportedAlgs", json::array({"RS256"})},
                   {"BoundAudiences", json::array({"consul.io"})}};
    if (!ca.empty()) config["JWKSCACert"] = ca;
    for (const char* claim :
         {"consul_namespace", "nomad_job_id", "nomad_namespace", "nomad_service", "nomad_task"})
        config["ClaimMappings"][claim] = claim;
    return {{"Name", kConsulMethod}, {"Type", "jwt"}, {"Config", config}};
}

Result<int> provision_consul(Invocation& in) {
    DROVER_TRY(const auto ca, read_jwks_ca(in));
    agentconfig::Consul block;
    DROVER_TRY(const auto options, agent::consul_options(block));
    const AdminApi consul(options,
                          "Enable Consul's ACLs, set CONSUL_HTTP_ADDR, and set CONSUL_HTTP_TOKEN to "
                          "a token with acl:write.");
    const auto binding = [&](const char* selector, const char* type, const char* name) {
        return consul_object(
            consul, "binding-rule", "binding-rules",
            {{"AuthMethod", kConsulMethod}, {"Selector", selector}, {"BindType", type}, {"BindName", name}});
    };
    std::string rules;
    for (const char* resource : {"key", "node", "service"})
        rules += fmt::format("{}_prefix \"\" {{ policy = \"read\" }}\n", resource);
    json role = {{"Name", "nomad-default-tasks"}};
    role["Policies"][0]["Name"] = kConsulPolicy;
    return provision(
        in, consul,
        {consul_object(consul, "auth-method", "auth-methods", consul_auth_method(in.text("jwks-url"), ca)),
         binding(R"("nomad_service" in value)", "service", "${value.nomad_service}"),
         binding(R"("nomad_service" not in value)", "role", "nomad-${value.nomad_namespace}-tasks"),
         consul_object(consul, "policy", "policies", {{"Name", kConsulPolicy}, {"Rules", rules}}),
         consul_object(consul, "role", "roles", role)},
        R"(
Add this to the configuration of clients and servers:

consul {
  service_identity { aud = ["consul.io"] }
  task_identity { aud = ["consul.io"] }
})");
}

int run_setup_consul(Invocation& in) {
    const auto code = provision_consul(in);
    return code ? *code : fail(in, "Error: {}", code.error());
}

}  // namespace

std::vector<Command> setup_consul_commands() {
    return {{.name = "setup consul",
             .synopsis = "Configures Consul to accept workload identities",
             .usage = "[options]",
             .description =
                 "Creates a JWT auth method, binding rules for services and tasks, and a role that lets "
                 "tasks in the default namespace read the catalog and all keys. Existing objects are left "
                 "unchanged. Requires Consul 1.8 or later with ACLs.\n\nCONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN "
                 "and the Consul CLI's other variables configure the connection.",
             .flags = provision_flags(),
             .run = run_setup_consul}};
}

}  // namespace drover::cli
