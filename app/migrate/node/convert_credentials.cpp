// SPDX-License-Identifier: Apache-2.0
// Carries over the tokens and identities that tasks hold. The agent would otherwise obtain new ones, and
// apply their change_mode.
#include "agent/integrations/common/lease.h"
#include "agent/integrations/common/tokens.h"
#include "agent/task/env.h"
#include "base/directory.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "migrate/node/convert.h"

namespace drover::migrate {
namespace {

constexpr uint64_t kTokenBytesMax = 64 << 10;

// Returns "" unless the text can be a token. Tasks can write to their token files.
std::string as_token(std::string_view text) {
    text = trim(text);
    return std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; }) ? std::string(text) : "";
}

Record parse_base64_json(std::string_view text) {
    auto standard = replace_all(replace_all(text, "-", "+"), "_", "/");
    standard.append((4 - standard.size() % 4) % 4, '=');
    return try_parse_json(base64_decode(standard).value_or(""));
}

// Reads the identity where the task does, because state.db lacks the renewed ones. The agent renews an
// identity that is not found.
void convert_identity(const model::WorkloadIdentity& block, const Directory& dir, const Record& env,
                      client::TaskSecrets& out) {
    const bool is_default = block.name() == "default";
    const auto path = !block.filepath().empty() ? block.filepath()
                      : is_default              ? "secrets/nomad_token"
                                                : fmt::format("secrets/nomad_{}.jwt", block.name());
    const auto variable = agent::env_key(is_default ? "NOMAD_TOKEN" : "NOMAD_TOKEN_" + block.name());
    const auto jwt = as_token(block.file()  ? dir.read(path, kTokenBytesMax).value_or("")
                              : block.env() ? string_member(env, variable)
                                            : "");
    const auto parts = split(jwt, '.');
    if (parts.size() != 3) return;
    const auto claims = parse_base64_json(parts[1]);
    const int64_t issued = agent::seconds(int_member(claims, "iat"));
    const int64_t expires = agent::seconds(int_member(claims, "exp"));
    if (expires <= issued) return;  // without a TTL, there is no renewal to schedule
    auto& token = (*out.mutable_identities())[block.name()];
    token.set_secret(jwt);
    *token.mutable_lease() = agent::make_lease(issued, expires - issued, false);
}

Status convert_vault_token(const NodeContext& node, const model::Task& task, const Directory& dir,
                           ConvertedAlloc& out) {
    const auto or_default = [](const std::string& name) { return name.empty() ? "default" : name; };
    const auto cluster = or_default(task.vault().cluster());
    const auto config = std::ranges::find_if(node.config.vault(), [&](const auto& block) {
        return block.enabled() && or_default(block.name()) == cluster;
    });
    if (config == node.config.vault().end())
        return make_error(Code::FailedPrecondition, "the configuration enables no Vault cluster {:?}",
                          cluster);
    auto& token = (*out.secrets[task.name()].mutable_tokens())[agent::Tokens::kVault];
    for (const char* path : {"private/vault_token", "secrets/vault_token"})
        if (token.secret().empty()) token.set_secret(as_token(dir.read(path, kTokenBytesMax).value_or("")));
    if (token.secret().empty())
        return make_error(Code::NotFound, "found no Vault token in {}/private/vault_token", dir.path());
    token.set_issuer("vault/" + cluster);
    token.set_space(task.vault().namespace_().empty() ? config->namespace_() : task.vault().namespace_());
    // Nomad does not store the lease. An overdue one makes the agent renew the token at once, and learn it.
    *token.mutable_lease() = agent::make_lease(node.now_ns - kSecond, kSecond, true);
    if (token.secret().starts_with("hvb.") && !task.vault().allow_token_expiration())
        out.warnings.push_back(
            fmt::format("task {:?}: its Vault batch token cannot be renewed, so it gets a new one and "
                        "change_mode applies",
                        task.name()));
    return {};
}

// The agent logs in again for services. Their old tokens, which proxies still use, are stored with the first
// task, so that they are revoked when the allocation ends.
void convert_consul_tokens(const NodeContext& node, const NomadAlloc& from, ConvertedAlloc& out) {
    for (const auto& stored : from.consul_tokens) {
        const auto cluster = valid_utf8(string_member(stored, "Cluster"));
        const auto id = valid_utf8(string_member(stored, "TokenID"));
        const auto acl = parse_base64_json(string_member(stored, "ACLToken"));
        client::Token token;
        token.set_issuer("consul/" + cluster);
        token.set_secret(as_token(string_member(acl, "SecretID")));
        if (token.secret().empty()) continue;
        if (const auto expires = parse_rfc3339(string_member(acl, "ExpirationTime")); expires && *expires > 0)
            *token.mutable_lease() =
                agent::make_lease(node.now_ns, std::max<int64_t>(*expires - node.now_ns, 1), false);
        const auto task = id.substr(id.find('/') + 1);
        if (id == fmt::format("consul_{}/{}", cluster, task) && from.tasks.contains(task))
            (*out.secrets[task].mutable_tokens())["consul"] = token;
        else
            (*out.secrets[from.tasks.begin()->first].mutable_tokens())[cluster + "/" + id] = token;
    }
}

}  // namespace

Status convert_credentials(const NodeContext& node, const NomadAlloc& from, ConvertedAlloc& out) {
    convert_consul_tokens(node, from, out);
    DROVER_TRY(const auto alloc_dir,
               Directory::open(join_path(node.config.client().alloc_dir(), from.alloc.id())));
    for (const auto& task : from.group().tasks()) {
        const auto& stored = from.tasks.at(task.name());
        if (!stored.running()) continue;
        DROVER_TRY(const auto dir, alloc_dir.subdir(task.name()));
        const auto& env = member(stored.config(), "Env");
        auto& secrets = out.secrets[task.name()];
        convert_identity(task.identity(), dir, env, secrets);
        for (const auto& block : task.identities()) convert_identity(block, dir, env, secrets);
        if (task.has_vault()) DROVER_CHECK(convert_vault_token(node, task, dir, out));
        if (task.templates().empty() && task.secrets().empty()) continue;
        for (const auto& [name, value] : string_map(env)) {  // templates render with the same variables
            auto& entry = *secrets.mutable_environment()->add_env();
            entry.set_name(name);
            entry.set_value(value);
        }
    }
    return {};
}

}  // namespace drover::migrate
