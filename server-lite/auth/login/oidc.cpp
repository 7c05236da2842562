// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/oidc.h"

#include "base/clock.h"
#include "base/contain.h"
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
using jwt::from_base64_url;

constexpr int64_t kLoginTimeoutNs = 10 * kMinute;  // time allowed for logging in at the provider
constexpr int kUserInfoDepthMax = 64;
constexpr size_t kQuotedClaimBytesMax = 200;
constexpr const char* kAssertionType = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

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

// Checks that a verified ID token was issued to this client, for this login.
Status check_id_token(const jwt::Claims& claims, const std::string& client_id, const std::string& nonce) {
    if (string_claim(claims, "nonce") != nonce)
        return Error(Code::Unauthenticated, "the provider's token is for a different login (nonce)");
    if (string_claim(claims, "sub").empty())
        return Error(Code::Unauthenticated, "the ID token has no subject (sub)");
    auto audiences = strings_at(claims, "aud");
    if (const auto single = string_claim(claims, "aud"); !single.empty()) audiences = {single};
    // A sole audience may be another service, if the authorized party is this client.
    const bool sole = audiences.size() == 1, has_party = claims.contains("azp");
    if (std::ranges::find(audiences, client_id) == audiences.end() && !(sole && has_party))
        return make_error(Code::Unauthenticated, "the ID token is for {:?}, expected {:?}",
                          join(audiences, ", ").substr(0, kQuotedClaimBytesMax), client_id);
    if (const auto party = string_claim(claims, "azp"); (has_party || !sole) && party != client_id)
        return make_error(Code::Unauthenticated,
                          "the ID token's authorized party (azp) is {:?}, expected {:?}",
                          party.substr(0, kQuotedClaimBytesMax), client_id);
    return {};
}

// Parses a UserInfo response. Limits its depth, because copying JSON is recursive.
Result<jwt::Claims> parse_user_info(const std::string& body) {
    bool deep = false;
    auto info = try_parse_json(body, [&](int depth, jwt::Claims::parse_event_t, const jwt::Claims&) {
        return !(deep |= depth > kUserInfoDepthMax);
    });
    if (info.is_object() && !deep) return info;
    return make_error(Code::Aborted, "the provider's UserInfo is not a JSON object of at most {} levels",
                      kUserInfoDepthMax);
}

// Completes one login: exchanges the code, verifies the ID token and adds the UserInfo claims. The pending
// callbacks keep it alive.
struct OidcCompletion : std::enable_shared_from_this<OidcCompletion> {
    OidcCompletion(Runtime& server_runtime, IdentityProviders& identity_providers)
        : runtime(server_runtime), providers(identity_providers) {}

    void on_discovery(Result<OidcDiscovery> discovered) {
        if (!discovered) return done(std::move(discovered).error());
        provider = std::move(*discovered);
        // A callback without an issuer is accepted, because older CLIs do not pass the parameter on.
        if (!request.issuer().empty() && request.issuer() != provider.issuer)
            return done(make_error(Code::Unauthenticated, "the callback's issuer is {:?}, expected {:?}",
                                   request.issuer().substr(0, kQuotedClaimBytesMax), provider.issuer));
        on_pool(&OidcCompletion::redeem_code);
    }

    // Moves a step that blocks to the provider pool, since callbacks may run on an RPC thread.
    void on_pool(void (OidcCompletion::*step)(int64_t deadline)) {
        auto posted = providers.post([self = shared_from_this(), step](int64_t deadline) {
            if (auto status = contain("an OIDC login", [&] { (*self.*step)(deadline); }); !status)
                self->done(std::move(status).error());
        });
        if (!posted) done(std::move(posted).error());
    }

    Result<http::Request> token_request(bool secret_in_body) const {
        const auto& config = method->config();
        std::string assertion;
        if (config.has_oidc_client_assertion()) {  // a provider accepts each assertion only once
            auto fresh = sign_client_assertion(runtime, config, cluster_key);
            if (!fresh)
                return make_error(Code::Internal, "the leader cannot sign the client assertion: {}",
                                  fresh.error().message());
            assertion = std::move(*fresh);
        }
        const auto& id = config.oidc_client_id();
        const auto secret = assertion.empty() ? config.oidc_client_secret() : "";
        const bool basic_auth = !secret.empty() && !secret_in_body;
        http::Request out{.method = "POST", .url = provider.token};
        out.headers.emplace_back("Content-Type", "application/x-www-form-urlencoded");
        if (basic_auth)
            out.headers.emplace_back(
                "Authorization", "Basic " + base64_encode(escape_segment(id) + ":" + escape_segment(secret)));
        out.body = query_of({{"grant_type", "authorization_code"},
                             {"code", request.code()},
                             {"redirect_uri", request.redirect_uri()},
                             {"code_verifier", verifier},
                             {"client_id", basic_auth ? "" : id},
                             {"client_secret", basic_auth ? "" : secret},
                             {"client_assertion_type", assertion.empty() ? "" : kAssertionType},
                             {"client_assertion", assertion}});
        return out;
    }

    // Requests the tokens. A code is valid only once, but repeating a failed request is safe: if the provider
    // has used up the code, it refuses, and may revoke the tokens, which never arrived.
    Result<http::Response> request_tokens(int64_t deadline) const {
        const auto& config = method->config();
        const auto send = [&](bool secret_in_body) {
            return providers.call([&] { return token_request(secret_in_body); }, discovery_ca(config),
                                  deadline);
        };
        auto first = send(provider.secret_in_body);
        if (first || first.error().code() != Code::Unauthenticated || config.has_oidc_client_assertion() ||
            config.oidc_client_secret().empty() ||
            first.error().message().find("invalid_grant") != std::string::npos)
            return first;
        // Discovery lists the provider's authentication methods, but a client may be limited to one of them.
        auto second = send(!provider.secret_in_body);
        if (second || second.error() == first.error()) return second;
        return make_error(second.error().code(), "{}; with {}: {}", first.error().message(),
                          provider.secret_in_body ? "client_secret_basic" : "client_secret_post",
                          second.error().message());
    }

    void redeem_code(int64_t deadline) {
        const auto response = request_tokens(deadline);
        if (!response) return done(response.error());
        const auto tokens = try_parse_json(response->body);
        const auto id_token = string_claim(tokens, "id_token");
        if (id_token.empty())
            return done(Error(Code::Aborted, "the provider's token response has no id_token"));
        access_token = string_claim(tokens, "access_token");
        verify_jwt(providers, runtime, method, id_token,
                   std::bind_front(&OidcCompletion::on_id_token, shared_from_this()));
    }

    void on_id_token(Result<jwt::Claims> verified) {
        if (!verified) return done(std::move(verified));
        claims = std::move(*verified);
        if (auto valid = check_id_token(claims, method->config().oidc_client_id(), request.client_nonce());
            !valid)
            return done(std::move(valid).error());
        if (method->config().oidc_disable_user_info() || provider.user_info.empty() || access_token.empty())
            return done(std::move(claims));
        on_pool(&OidcCompletion::request_user_info);
    }

    void request_user_info(int64_t deadline) {
        const auto make_request = [&] {
            return http::Request{.url = provider.user_info,
                                 .headers = {{"Authorization", "Bearer " + access_token}}};
        };
        const auto response = providers.call(make_request, discovery_ca(method->config()), deadline);
        if (!response) return done(response.error());
        if (!to_lower(response->header("Content-Type")).starts_with("application/jwt"))
            return on_user_info(parse_user_info(response->body));
        verify_user_info(providers, runtime, method, std::string(trim(response->body)),
                         std::bind_front(&OidcCompletion::on_user_info, shared_from_this()));
    }

    void on_user_info(Result<jwt::Claims> info) {
        if (!info) return done(std::move(info));
        if (string_claim(*info, "sub") != string_claim(claims, "sub"))
            return done(Error(Code::Unauthenticated, "the provider's UserInfo is for a different subject"));
        if (const auto issuer = string_claim(*info, "iss"); !issuer.empty() && issuer != provider.issuer)
            return done(Error(Code::Unauthenticated, "the provider's UserInfo is from a different issuer"));
        info->erase("iss");  // may be null or empty
        claims.update(*info);
        done(std::move(claims));
    }

    Runtime& runtime;
    IdentityProviders& providers;
    AuthMethodPtr method;
    cluster::OidcCompleteRequest request;
    std::optional<jwt::SigningKey> cluster_key;
    std::string verifier;
    ResultCallback<jwt::Claims> done;
    // The results of the steps so far.
    OidcDiscovery provider;
    std::string access_token;
    jwt::Claims claims;
};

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
    const auto login = std::make_shared<OidcCompletion>(runtime, providers);
    login->method = method;
    login->request = request;
    login->cluster_key = cluster_key;
    login->verifier = std::move(*verifier);
    login->done = std::move(done);
    discover(providers, method, std::bind_front(&OidcCompletion::on_discovery, login));
}

}  // namespace drover::server
