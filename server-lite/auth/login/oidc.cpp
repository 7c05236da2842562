// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/oidc.h"

#include "base/clock.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "http/url.h"
#include "jwt/base64url.h"
#include "proto/cluster/login.pb.h"
#include "server-lite/auth/login/client_assertion.h"
#include "server-lite/keyring/keyring.h"

namespace drover::server {
namespace {

using http::escape_segment;
using jwt::base64_url;

constexpr int64_t kLoginTimeoutNs = 10 * kMinute;  // time allowed for logging in at the provider
constexpr const char* kAssertionType = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

std::optional<std::string> from_base64_url(std::string_view text) {
    auto usual = replace_all(replace_all(text, "-", "+"), "_", "/");
    usual.resize((usual.size() + 3) / 4 * 4, '=');
    return base64_decode(usual);
}

// Returns the AEAD associated data that binds the encrypted state to one login.
template <class Request>
std::string login_aad(const Request& request) {
    return join({"login", request.auth_method(), request.redirect_uri(), request.client_nonce()},
                std::string_view("\0", 1));
}

std::string query_of(const std::vector<std::pair<std::string, std::string>>& fields) {
    std::string out;
    for (const auto& [name, value] : fields)
        if (!value.empty())
            out += fmt::format("{}{}={}", out.empty() ? "" : "&", name, escape_segment(value));
    return out;
}

std::string authorization_url(const OidcDiscovery& provider, const model::ACLAuthMethodConfig& config,
                              const cluster::OidcUrlRequest& request, const std::string& verifier,
                              const std::string& state) {
    std::string scopes = "openid";
    for (const auto& scope : config.oidc_scopes())
        if (scope != "openid") scopes += " " + scope;
    return provider.login + (provider.login.find('?') == std::string::npos ? "?" : "&") +
           query_of({{"response_type", "code"},
                     {"client_id", config.oidc_client_id()},
                     {"redirect_uri", request.redirect_uri()},
                     {"scope", scopes},
                     {"state", state},
                     {"nonce", request.client_nonce()},
                     {"code_challenge", base64_url(crypto::sha256(verifier))},
                     {"code_challenge_method", "S256"}});
}

Error invalid_login_state() {
    return Error(Code::Unauthenticated, "the login state is invalid or older than 10 minutes: log in again");
}

// Decrypts the `state` parameter and returns its PKCE verifier.
Result<std::string> decrypt_state(Runtime& runtime, const Keyring& keyring,
                                  const cluster::OidcCompleteRequest& request) {
    const auto dot = request.state().find('.');
    if (dot == std::string::npos) return invalid_login_state();
    const auto ciphertext = from_base64_url(std::string_view(request.state()).substr(dot + 1));
    if (!ciphertext) return invalid_login_state();
    const auto plain = keyring.decrypt(request.state().substr(0, dot), *ciphertext, login_aad(request));
    if (!plain) return invalid_login_state();
    const auto blank = plain->find(' ');
    const auto until = parse_int(std::string_view(*plain).substr(0, blank));
    if (!until || *until < runtime.unix_now()) return invalid_login_state();
    return plain->substr(blank + 1);
}

Result<jwt::Claims> call_provider(IdentityProviders& providers, http::Request request,
                                  const std::string& ca) {
    const auto url = request.url;
    request.headers.emplace_back("Accept", "application/json");
    DROVER_TRY(const auto response, providers.call(std::move(request), ca));
    auto json = try_parse_json(response.body);
    if (response.status == 200 && json.is_object()) return json;
    const auto text = [&](const char* name) {
        return json.is_object() && json.contains(name) && json[name].is_string()
                   ? visible(json[name].get<std::string>().substr(0, 200))
                   : std::string();
    };
    if (response.status >= 400 && response.status < 500)
        return make_error(Code::Unauthenticated, "the provider refuses the login: {} {} {}", response.status,
                          text("error"), text("error_description"));
    return make_error(Code::Aborted, "{} answers {}", url, response.status);
}

// Exchanges the authorization code for tokens. The request is never retried, because a code can be used only
// once.
Result<jwt::Claims> exchange_code(IdentityProviders& providers, const OidcDiscovery& provider,
                                  const model::ACLAuthMethodConfig& config,
                                  const cluster::OidcCompleteRequest& request, const std::string& verifier,
                                  const std::string& assertion) {
    const auto& id = config.oidc_client_id();
    const auto secret = assertion.empty() ? config.oidc_client_secret() : "";
    const bool basic_auth = !secret.empty() && !provider.secret_in_body;
    http::Request http_request;
    http_request.method = "POST";
    http_request.url = provider.token;
    http_request.headers = {{"Content-Type", "application/x-www-form-urlencoded"}};
    if (basic_auth)
        http_request.headers.emplace_back(
            "Authorization", "Basic " + base64_encode(escape_segment(id) + ":" + escape_segment(secret)));
    http_request.body = query_of({{"grant_type", "authorization_code"},
                                  {"code", request.code()},
                                  {"redirect_uri", request.redirect_uri()},
                                  {"code_verifier", verifier},
                                  {"client_id", basic_auth ? "" : id},
                                  {"client_secret", basic_auth ? "" : secret},
                                  {"client_assertion_type", assertion.empty() ? "" : kAssertionType},
                                  {"client_assertion", assertion}});
    return call_provider(providers, std::move(http_request), discovery_ca(config));
}

// Adds claims from the provider's UserInfo endpoint that the ID token lacks.
Status add_user_info(IdentityProviders& providers, const OidcDiscovery& provider,
                     const model::ACLAuthMethodConfig& config, const std::string& access_token,
                     jwt::Claims& claims) {
    if (config.oidc_disable_user_info() || provider.user_info.empty() || access_token.empty()) return {};
    http::Request http_request;
    http_request.url = provider.user_info;
    http_request.headers = {{"Authorization", "Bearer " + access_token}};
    DROVER_TRY(const auto more, call_provider(providers, std::move(http_request), discovery_ca(config)));
    if (string_claim(more, "sub") != string_claim(claims, "sub"))
        return Error(Code::Unauthenticated, "the provider's userinfo is for a different subject");
    for (const auto& [name, value] : more.items())
        if (!claims.contains(name)) claims[name] = value;
    return {};
}

}  // namespace

void oidc_url(Runtime& runtime, const Keyring& keyring, IdentityProviders& providers,
              const ActiveRootKey& active_key, const AuthMethodPtr& method,
              const cluster::OidcUrlRequest& request, ResultCallback<std::string> done) {
    discover(providers, method,
             [&runtime, &keyring, active_key, method, request,
              done = std::move(done)](Result<OidcDiscovery> provider) {
                 if (!provider) return done(std::move(provider).error());
                 if (provider->login.empty() || provider->token.empty())
                     return done(make_error(
                         Code::Aborted, "{}: the provider names no authorization_endpoint or token_endpoint",
                         provider->issuer));
                 active_key([&runtime, &keyring, method, request, provider = *provider,
                             done](const Result<std::string>& key) {
                     if (!key) return done(key.error());
                     const auto verifier = runtime.new_uuid() + runtime.new_uuid();
                     const auto until = runtime.unix_now() + kLoginTimeoutNs;
                     const auto ciphertext =
                         keyring.encrypt(*key, fmt::format("{} {}", until, verifier), login_aad(request));
                     if (!ciphertext) return done(ciphertext.error());
                     done(authorization_url(provider, method->config(), request, verifier,
                                            *key + "." + base64_url(*ciphertext)));
                 });
             });
}

void oidc_complete(Runtime& runtime, const Keyring& keyring, IdentityProviders& providers,
                   const AuthMethodPtr& method, const cluster::OidcCompleteRequest& request,
                   const std::optional<jwt::SigningKey>& cluster_key, ResultCallback<jwt::Claims> done) {
    auto verifier = decrypt_state(runtime, keyring, request);
    if (!verifier) return done(std::move(verifier).error());
    const auto exchange = [&runtime, &providers, method, request, cluster_key, verifier = *verifier,
                           done](const OidcDiscovery& provider) {
        const auto& config = method->config();
        Result<std::string> assertion = std::string();
        if (config.has_oidc_client_assertion())
            assertion = sign_client_assertion(runtime, config, cluster_key);
        if (!assertion)
            return done(make_error(Code::Internal, "the leader cannot sign the client assertion: {}",
                                   assertion.error().message()));
        const auto tokens = exchange_code(providers, provider, config, request, verifier, *assertion);
        if (!tokens) return done(tokens.error());
        const auto then = [&providers, method, provider, nonce = request.client_nonce(),
                           access = string_claim(*tokens, "access_token"), done](Result<jwt::Claims> claims) {
            if (!claims) return done(std::move(claims));
            if (string_claim(*claims, "nonce") != nonce)
                return done(
                    Error(Code::Unauthenticated, "the provider's token is for a different login (nonce)"));
            auto more = add_user_info(providers, provider, method->config(), access, *claims);
            more ? done(std::move(claims)) : done(std::move(more).error());
        };
        verify_jwt(providers, runtime, method, string_claim(*tokens, "id_token"), {config.oidc_client_id()},
                   then);
    };
    discover(providers, method, [&providers, exchange, done](Result<OidcDiscovery> provider) {
        if (!provider) return done(std::move(provider).error());
        // Run the code exchange on the provider pool: it blocks, and this callback may be running on an RPC
        // thread.
        if (auto posted = providers.post([exchange, provider = *provider] { exchange(provider); }); !posted)
            done(std::move(posted).error());
    });
}

}  // namespace drover::server
