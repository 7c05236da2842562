// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/vault/options.h"

#include "base/clock.h"
#include "base/strings.h"
#include "http/base_url.h"
#include "http/vault.h"
#include "model/integration_env.h"
#include "model/json/json.h"
#include "proto/agent/config.pb.h"
#include "proto/vault/api.pb.h"

namespace drover::agent {
namespace {

Result<int64_t> vault_timeout(const std::string& text) {
    if (text.empty()) return 10 * kSecond;
    const auto timeout = parse_duration(parse_int(text) ? text + "s" : text);
    if (timeout && *timeout > 0 && *timeout <= 24 * kHour) return *timeout;
    return make_error(Code::InvalidArgument,
                      "VAULT_CLIENT_TIMEOUT is {:?}, expected a positive duration of at most 24h", text);
}

}  // namespace

Result<IntegrationClient::Options> vault_options(agentconfig::Vault& block) {
    DROVER_CHECK(model::apply_environment(block));
    const auto name = block.name().empty() ? "default" : block.name();
    const auto variable = [&](const char* key) { return model::cluster_variable(key, name); };
    const auto place = fmt::format("vault {:?}", name);
    const auto address = block.address().empty() ? "https://vault.service.consul:8200" : block.address();
    DROVER_TRY(const auto base, http::parse_base_url(address).context(place + ".address"));
    DROVER_TRY(const auto timeout_ns, vault_timeout(variable("VAULT_CLIENT_TIMEOUT")).context(place));
    IntegrationClient::Options options{.name = name == "default" ? "Vault" : fmt::format("Vault {:?}", name),
                                       .component = "client.vault",
                                       .outage_note = "new tasks that need it wait, running tasks continue",
                                       .url = base.url,
                                       .token_header = "X-Vault-Token",
                                       .timeout_ns = timeout_ns,
                                       .error_of = vault_errors};
    options.headers.emplace_back("X-Vault-Request", "true");
    options.http.unix_socket = base.unix_socket;
    options.http.proxy = http::vault_proxy(variable);
    const bool has_ca = !block.ca_file().empty() || !block.ca_path().empty();
    options.http.tls = {.ca_file = block.ca_file(),
                        .ca_dir = block.ca_path(),
                        .ca_pem = has_ca ? "" : variable("VAULT_CACERT_BYTES"),
                        .cert_file = block.cert_file(),
                        .key_file = block.key_file(),
                        .server_name = block.tls_server_name(),
                        .skip_verify = block.tls_skip_verify()};
    if (base.url.starts_with("https://"))
        DROVER_CHECK(http::TlsContext::create(options.http.tls).context(place));
    return options;
}

std::string vault_errors(const std::string& body) {
    vault::Answer parsed;
    if (!model::json::decode(body, parsed)) return body;
    return replace_all(replace_all(join({parsed.errors().begin(), parsed.errors().end()}, "; "), "\n", " "),
                       "\t", "");
}

std::string vault_path(std::string_view path) {
    while (path.starts_with('/')) path.remove_prefix(1);
    while (path.ends_with('/')) path.remove_suffix(1);
    return std::string(path);
}

}  // namespace drover::agent
