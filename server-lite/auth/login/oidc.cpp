// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/oidc.h"

#include <openssl/sha.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/strings.h"
#include "http/url.h"
#include "proto/cluster/login.pb.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/term.h"

namespace drover::server {
namespace {

using http::escape_segment;

constexpr int64_t kAwayNs = 10 * kMinute;  // time allowed for logging in at the provider

std::string base64_url(std::string_view bytes) {
    auto text = replace_all(replace_all(base64_encode(bytes), "+", "-"), "/", "_");
    text.resize(text.find_last_not_of('=') + 1);
    return text;
}

std::optional<std::string> from_base64_url(std::string_view text) {
    auto usual = replace_all(replace_all(text, "-", "+"), "_", "/");
    usual.resize((usual.size() + 3) / 4 * 4, '=');
    return base64_decode(usual);
}

// Returns the AEAD associated data that binds the encrypted state to one login.
template <class Request>
std::string about_login(const Request& request) {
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

std::string url_of_login(const OidcDiscovery& provider, const model::ACLAuthMethodConfig& config,
                         const cluster::OidcUrlRequest& request, const std::string& verifier,
                         const std::string& state) {
    std::string digest(SHA256_DIGEST_LENGTH, '\0');
    SHA256(reinterpret_cast<const unsigned char*>(verifier.data()), verifier.size(),
           reinterpret_cast<unsigned char*>(digest.data()));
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
                     {"code_challenge", base64_url(digest)},
                     {"code_challenge_method", "S256"}});
}

Error not_ours() {
    return Error(Code::Unauthenticated,
                 "the login was begun elsewhere, or more than 10 minutes ago: begin again");
}

// Decrypts the `state` parameter and returns its PKCE verifier.
Result<std::string> open_state(const Core& core, const cluster::OidcCompleteRequest& request) {
    const auto dot = request.state().find('.');
    if (dot == std::string::npos) return not_ours();
    const auto sealed = from_base64_url(std::string_view(request.state()).substr(dot + 1));
    if (!sealed) return not_ours();
    const auto plain = core.keyring->decrypt(request.state().substr(0, dot), *sealed, about_login(request));
    if (!plain) return not_ours();
    const auto blank = plain->find(' ');
    const auto until = parse_int(std::string_view(*plain).substr(0, blank));
    if (!until || *until < core.runtime.unix_now()) return not_ours();
    return plain->substr(blank + 1);
}

Result<jwt::Claims> ask_provider(IdentityProviders& providers, http::Request request, const std::string& ca) {
    const auto url = request.url;
    request.headers.emplace_back("Accept", "application/json");
    DROVER_TRY(const auto answer, providers.call(std::move(request), ca));
    auto said = jwt::Claims::parse(answer.body, nullptr, false);
    if (answer.status == 200 && said.is_object()) return said;
    const auto text = [&](const char* name) {
        return said.is_object() && said.contains(name) && said[name].is_string()
                   ? visible(said[name].get<std::string>().substr(0, 200))
                   : std::string();
    };
    if (answer.status >= 400 && answer.status < 500)
        return make_error(Code::Unauthenticated, "the provider refuses the login: {} {} {}", answer.status,
                          text("error"), text("error_description"));
    return make_error(Code::Aborted, "{} answers {}", url, answer.status);
}

// Never retried: an authorization code can be used only once.
Result<jwt::Claims> exchange_code(IdentityProviders& providers, const OidcDiscovery& provider,
                                  const model::ACLAuthMethodConfig& config,
                                  const cluster::OidcCompleteRequest& request, const std::string& verifier) {
    const auto &id = config.oidc_client_id(), &secret = config.oidc_client_secret();
    const bool in_head = !secret.empty() && !provider.secret_in_body;
    http::Request asked;
    asked.method = "POST";
    asked.url = provider.token;
    asked.headers = {{"Content-Type", "application/x-www-form-urlencoded"}};
    if (in_head)
        asked.headers.emplace_back(
            "Authorization", "Basic " + base64_encode(escape_segment(id) + ":" + escape_segment(secret)));
    asked.body = query_of({{"grant_type", "authorization_code"},
                           {"code", request.code()},
                           {"redirect_uri", request.redirect_uri()},
                           {"code_verifier", verifier},
                           {"client_id", in_head ? "" : id},
                           {"client_secret", in_head ? "" : secret}});
    return ask_provider(providers, std::move(asked), discovery_ca(config));
}

// Adds claims from the provider's UserInfo endpoint that the ID token lacks.
Status add_user_info(IdentityProviders& providers, const OidcDiscovery& provider,
                     const model::ACLAuthMethodConfig& config, const std::string& access_token,
                     jwt::Claims& claims) {
    if (config.oidc_disable_user_info() || provider.user_info.empty() || access_token.empty()) return {};
    http::Request asked;
    asked.url = provider.user_info;
    asked.headers = {{"Authorization", "Bearer " + access_token}};
    DROVER_TRY(const auto more, ask_provider(providers, std::move(asked), discovery_ca(config)));
    if (string_claim(more, "sub") != string_claim(claims, "sub"))
        return Error(Code::Unauthenticated, "the provider's userinfo is of somebody else");
    for (const auto& [name, value] : more.items())
        if (!claims.contains(name)) claims[name] = value;
    return {};
}

}  // namespace

void oidc_url(Core& core, const AuthMethodPtr& method, const cluster::OidcUrlRequest& request,
              ResultCallback<std::string> done) {
    discover(*core.providers, method,
             [&core, method, request, done = std::move(done)](Result<OidcDiscovery> provider) {
                 if (!provider) return done(std::move(provider).error());
                 if (provider->login.empty() || provider->token.empty())
                     return done(make_error(
                         Code::Aborted, "{}: the provider names no authorization_endpoint or token_endpoint",
                         provider->issuer));
                 const auto term = core.term();
                 if (!term) return done(Core::not_leading());
                 term->keys.active(
                     [&core, method, request, provider = *provider, done](const Result<std::string>& key) {
                         if (!key) return done(key.error());
                         const auto verifier = core.runtime.new_uuid() + core.runtime.new_uuid();
                         const auto until = core.runtime.unix_now() + kAwayNs;
                         const auto sealed = core.keyring->encrypt(
                             *key, fmt::format("{} {}", until, verifier), about_login(request));
                         if (!sealed) return done(sealed.error());
                         done(url_of_login(provider, method->config(), request, verifier,
                                           *key + "." + base64_url(*sealed)));
                     });
             });
}

void oidc_complete(Core& core, const AuthMethodPtr& method, const cluster::OidcCompleteRequest& request,
                   ResultCallback<jwt::Claims> done) {
    auto verifier = open_state(core, request);
    if (!verifier) return done(std::move(verifier).error());
    auto& providers = *core.providers;
    const auto go_on = [&core, &providers, method, request, verifier = *verifier,
                        done](const OidcDiscovery& provider) {
        const auto& config = method->config();
        const auto tokens = exchange_code(providers, provider, config, request, verifier);
        if (!tokens) return done(tokens.error());
        const auto then = [&providers, method, provider, nonce = request.client_nonce(),
                           access = string_claim(*tokens, "access_token"), done](Result<jwt::Claims> claims) {
            if (!claims) return done(std::move(claims));
            if (string_claim(*claims, "nonce") != nonce)
                return done(Error(Code::Unauthenticated, "the provider's token is of another login (nonce)"));
            auto more = add_user_info(providers, provider, method->config(), access, *claims);
            more ? done(std::move(claims)) : done(std::move(more).error());
        };
        verify_jwt(providers, core.runtime, method, string_claim(*tokens, "id_token"),
                   {config.oidc_client_id()}, then);
    };
    discover(providers, method, [&providers, go_on, done](Result<OidcDiscovery> provider) {
        if (!provider) return done(std::move(provider).error());
        // The code exchange blocks, and this callback may be running on an RPC thread.
        if (auto posted = providers.post([go_on, provider = *provider] { go_on(provider); }); !posted)
            done(std::move(posted).error());
    });
}

}  // namespace drover::server
