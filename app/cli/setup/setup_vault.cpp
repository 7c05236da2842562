// SPDX-License-Identifier: Apache-2.0
// The command `setup vault`.
#include "agent/integrations/vault/options.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/setup/provision.h"
#include "model/integration_env.h"
#include "proto/agent/config.pb.h"

namespace drover::cli {
namespace {

using nlohmann::json;

constexpr uint64_t kVaultTokenBytesMax = 16u << 10;

Result<std::string> jwt_accessor(const AdminApi& vault) {
    DROVER_TRY(const auto methods, vault.call("GET", "sys/auth"));
    return string_at(methods, {"data", "jwt-nomad/", "accessor"});
}

Result<json> workload_policy(const AdminApi& vault, const std::string& mount) {
    DROVER_TRY(const auto accessor, jwt_accessor(vault));
    const auto claim = [&](const char* name) {
        return "{{identity.entity.aliases." + accessor + ".metadata." + name + "}}";
    };
    const auto rule = [&](const std::string& path, const char* capability) {
        return fmt::format("path {:?} {{ capabilities = [\"{}\"] }}\n", mount + path, capability);
    };
    const auto own = "/data/" + claim("nomad_namespace") + "/" + claim("nomad_job_id");
    return json{{"policy", rule(own, "read") + rule(own + "/*", "read") +
                               rule("/metadata/" + claim("nomad_namespace") + "/*", "list")}};
}

json workload_role() {
    // Tokens with the same user claim share the metadata that the policy refers to, so that claim must differ
    // between jobs of the same name in different namespaces.
    json role = {{"role_type", "jwt"},
                 {"user_claim", "sub"},
                 {"bound_audiences", json::array({"vault.io"})},
                 {"token_policies", json::array({"nomad-workloads"})},
                 {"token_period", "30m"},
                 {"token_type", "service"}};
    for (const char* claim : {"nomad_namespace", "nomad_job_id", "nomad_task"})
        role["claim_mappings"][claim] = claim;
    return role;
}

ProvisionedObject vault_object(const AdminApi& vault, std::string description, const std::string& path,
                               std::function<Result<json>()> body) {
    const auto find = [&vault, path]() -> Result<std::string> {
        DROVER_TRY(const auto found, vault.call("GET", path));
        return found.is_null() ? "" : path;
    };
    return {std::move(description), find, path, std::move(body)};
}

Result<int> provision_vault(Invocation& in) {
    const auto mount = agent::vault_path(in.text("kv-path"));
    if (mount.empty()) return Error(Code::InvalidArgument, "-kv-path is empty: expected a path like secret");
    DROVER_TRY(const auto ca, read_jwks_ca(in));
    agentconfig::Vault block;
    if (model::cluster_variable("VAULT_ADDR", "").empty()) block.set_address("https://127.0.0.1:8200");
    DROVER_TRY(auto options, agent::vault_options(block));
    options.token = block.token();
    if (const char* home = std::getenv("HOME"); home != nullptr && options.token.empty())
        options.token = trim(read_file(join_path(home, ".vault-token"), kVaultTokenBytesMax).value_or(""));
    auto settings = fmt::format("  enabled = true\n  address = {:?}\n", block.address());
    if (!block.namespace_().empty()) {
        options.headers.emplace_back("X-Vault-Namespace", block.namespace_());
        settings += fmt::format("  namespace = {:?}\n", block.namespace_());
    }
    const AdminApi vault(options, "Set VAULT_ADDR, and set VAULT_TOKEN to an administrator's token.");

    const std::string method_path = "sys/auth/jwt-nomad";
    const auto find_method = [&]() -> Result<std::string> {
        DROVER_TRY(const auto accessor, jwt_accessor(vault));
        return accessor.empty() ? "" : method_path;
    };
    const auto url = in.text("jwks-url");
    auto config = vault_object(vault, "auth method configuration (-jwks-url)", "auth/jwt-nomad/config", [&] {
        return json{{"jwks_url", url},
                    {"jwks_ca_pem", ca},
                    {"jwt_supported_algs", json::array({"RS256", "EdDSA"})},
                    {"default_role", "nomad-workloads"}};
    });
    config.deleted_with_parent = true;
    return provision(
        in, vault,
        {{"auth method jwt-nomad", find_method, method_path,
          [] {
              return json{{"type", "jwt"}};
          }},
         config,
         vault_object(vault, "policy nomad-workloads", "sys/policies/acl/nomad-workloads",
                      [&] { return workload_policy(vault, mount); }),
         vault_object(vault, "role nomad-workloads", "auth/jwt-nomad/role/nomad-workloads", workload_role)},
        fmt::format("\nAdd this to the configuration of clients and servers:\n\nvault {{\n{}}}", settings));
}

int check_vault_migration(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = client->get("/v1/operator/upgrade-check/vault-workload-identity");
    if (!reply) return fail(in, "Error checking the cluster: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    const auto result = try_parse_json(reply->body);
    for (const auto& [key, label] : {std::pair{"JobsWithoutVaultIdentity", "Jobs without a Vault identity"},
                                     std::pair{"OutdatedNodes", "Nodes without workload identities"},
                                     std::pair{"VaultTokens", "Vault tokens issued by the servers"}})
        in.io.line(fmt::format("{}: {}", label, result.contains(key) ? result.at(key).size() : 0));
    return kExitOk;
}

int run_setup_vault(Invocation& in) {
    if (in.on("check") && in.on("destroy")) return usage_error(in, "Use -check or -destroy, not both");
    if (in.on("check")) return check_vault_migration(in);
    if (wants_data(in) || in.on("verbose")) return usage_error(in, "-json, -t and -verbose require -check");
    const auto code = provision_vault(in);
    return code ? *code : fail(in, "Error: {}", code.error());
}

}  // namespace

std::vector<Command> setup_vault_commands() {
    return {{.name = "setup vault",
             .synopsis = "Configures Vault to accept workload identities",
             .usage = "[options]",
             .description =
                 "Creates a JWT auth method, a role, and a policy that lets each job read the secrets under "
                 "secret/NAMESPACE/JOB. Existing objects are left unchanged.\n\nVAULT_ADDR, VAULT_TOKEN and "
                 "the Vault CLI's other variables configure the connection.",
             .flags = with(provision_flags(),
                           {{"kv-path", kText, "The mount path of the KV version 2 engine.", "secret"},
                            {"check", kBool, "Only report what uses Vault without a workload identity."},
                            kJson,
                            kTemplate,
                            {"verbose", kBool, kIgnoredFlagHelp}}),
             .run = run_setup_vault}};
}

}  // namespace drover::cli
