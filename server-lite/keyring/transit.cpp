// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/transit.h"

#include "base/strings.h"
#include "http/base_url.h"
#include "http/service_error.h"
#include "http/vault.h"
#include "model/integration_env.h"
#include "model/json/json.h"
#include "proto/agent/config.pb.h"
#include "proto/model/value.pb.h"

namespace drover::server {
namespace {

const model::Value& json_member(const model::Value& object, const std::string& name) {
    const auto& fields = object.map_value().fields();
    const auto found = fields.find(name);
    return found == fields.end() ? model::Value::default_instance() : found->second;
}

struct TransitOperation {
    const char *name, *input, *output;
};
constexpr TransitOperation kTransitEncrypt{"encrypt", "plaintext", "ciphertext"};
constexpr TransitOperation kTransitDecrypt{"decrypt", "ciphertext", "plaintext"};

// Sends a POST request that is safe to repeat, and returns the parsed response. HTTP status 400 becomes
// InvalidArgument.
Result<model::Value> post_to_vault(const VaultAccess& vault, std::string_view path, std::string body) {
    DROVER_TRY(const auto base, http::parse_base_url(vault.address));
    http::Request request{.method = "POST", .body = std::move(body), .canceller = vault.canceller};
    if (!vault.token.empty()) request.headers.emplace_back("X-Vault-Token", vault.token);
    if (!vault.namespace_name.empty())
        request.headers.emplace_back("X-Vault-Namespace", vault.namespace_name);
    const http::ClientOptions options{.unix_socket = base.unix_socket,
                                      .tls = vault.tls,
                                      .proxy = http::vault_proxy([](const char* name) {
                                          return model::cluster_variable(name, "default");
                                      })};
    DROVER_TRY(const auto response,
               http::call_vault(options, base.url, fmt::format("/v1/{}", path), request));
    if (response.status != 200)
        return Error(response.status == 400 ? Code::InvalidArgument : Code::FailedPrecondition,
                     http::service_error(request, response).message());
    return model::json::parse_value(response.body);
}

Result<std::string> call_transit(const VaultAccess& vault, const std::string& key,
                                 const TransitOperation& operation, std::string_view input) {
    const size_t slash = key.rfind('/');
    if (slash == std::string::npos || key.starts_with('/') || key.ends_with('/') ||
        key.find_first_of(":?# ") != std::string::npos)
        return make_error(Code::InvalidArgument,
                          "the transit key is \"{}\", expected MOUNT/NAME such as transit/drover", key);
    const auto path = fmt::format("{}/{}{}", key.substr(0, slash), operation.name, key.substr(slash));
    auto body = fmt::format(R"({{"{}":)", operation.input);
    model::json::append_quoted(body, input);
    body += '}';
    const auto action = fmt::format("{} with Vault transit key {}", operation.name, key);
    DROVER_TRY(const auto response, post_to_vault(vault, path, std::move(body)).context(action));
    const auto& output = json_member(json_member(response, "data"), operation.output).string_value();
    if (output.empty())
        return make_error(Code::FailedPrecondition, "{}: the response has no {}", action, operation.output);
    return output;
}

}  // namespace

Result<VaultAccess> default_vault(const agentconfig::AgentConfig& config) {
    agentconfig::Vault vault;
    for (const auto& block : config.vault())
        if (block.name().empty() || block.name() == "default") vault = block;
    DROVER_CHECK(model::apply_environment(vault));
    return VaultAccess{.address = vault.address(),
                       .token = vault.token(),
                       .namespace_name = vault.namespace_(),
                       .tls = {.ca_file = vault.ca_file(),
                               .ca_dir = vault.ca_path(),
                               .cert_file = vault.cert_file(),
                               .key_file = vault.key_file(),
                               .server_name = vault.tls_server_name(),
                               .skip_verify = vault.tls_skip_verify()}};
}

Result<std::string> transit_encrypt(const VaultAccess& vault, const std::string& key,
                                    std::string_view bytes) {
    return call_transit(vault, key, kTransitEncrypt, base64_encode(bytes));
}

Result<std::string> transit_decrypt(const VaultAccess& vault, const std::string& key,
                                    std::string_view ciphertext) {
    DROVER_TRY(const auto text, call_transit(vault, key, kTransitDecrypt, ciphertext));
    if (auto bytes = base64_decode(text)) return std::move(*bytes);
    return make_error(Code::FailedPrecondition,
                      "decrypt with Vault transit key {}: the plaintext is not base64", key);
}

Result<int64_t> renew_vault_token(const VaultAccess& vault) {
    const auto response = post_to_vault(vault, "auth/token/renew-self", "{}");
    if (response) return json_member(json_member(*response, "auth"), "lease_duration").int_value();
    if (response.error().code() == Code::InvalidArgument) return int64_t{0};
    return response.error();
}

}  // namespace drover::server
