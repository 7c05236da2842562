// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/jwt_verifier.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/strings.h"

namespace drover::server {
namespace {

using MaxAge = IdentityProviders::MaxAge;

constexpr MaxAge kDiscoveryAge{.fresh_ns = kHour, .outage_ns = 24 * kHour};
constexpr MaxAge kKeysAge{.fresh_ns = 10 * kMinute, .outage_ns = kHour};  // limits trust in a revoked key
constexpr MaxAge kNewKeysAge{.fresh_ns = kSecond};  // for a token that the cached keys do not verify

struct TrustedKeys {
    jwt::PublicKeys keys;
    std::string issuer;  // empty accepts any issuer
};

Result<OidcDiscovery> read_discovery(const std::string& url, const std::string& text) {
    const auto value = try_parse_json(text);
    OidcDiscovery out{string_claim(value, "issuer"), string_claim(value, "jwks_uri"),
                      string_claim(value, "authorization_endpoint"), string_claim(value, "token_endpoint"),
                      string_claim(value, "userinfo_endpoint")};
    const auto without_slash = [](std::string_view address) {
        return address.ends_with('/') ? address.substr(0, address.size() - 1) : address;
    };
    if (without_slash(out.issuer) != without_slash(url))
        return make_error(Code::Aborted, "{}: the provider reports a different issuer, \"{}\"", url,
                          out.issuer);
    if (out.keys.empty()) return make_error(Code::Aborted, "{}: the discovery document has no jwks_uri", url);
    const auto methods = value.find("token_endpoint_auth_methods_supported");
    if (methods != value.end() && methods->is_array())
        out.secret_in_body =
            std::find(methods->begin(), methods->end(), "client_secret_basic") == methods->end() &&
            std::find(methods->begin(), methods->end(), "client_secret_post") != methods->end();
    return out;
}

void read_keys(IdentityProviders& providers, const std::string& url, const std::string& ca, MaxAge max_age,
               std::string issuer, ResultCallback<TrustedKeys> done) {
    providers.read(
        url, ca, max_age,
        [url, issuer = std::move(issuer), done = std::move(done)](const Result<std::string>& text) {
            if (!text) return done(text.error());
            auto keys = jwt::PublicKeys::from_jwks(*text);
            if (!keys) return done(make_error(Code::Aborted, "{}: {}", url, keys.error().message()));
            done(TrustedKeys{std::move(*keys), issuer});
        });
}

void trusted_keys(IdentityProviders& providers, const AuthMethodPtr& method, MaxAge max_age,
                  ResultCallback<TrustedKeys> done) {
    const auto& config = method->config();
    const auto& pems = config.jwt_validation_pub_keys();
    if (!pems.empty()) {
        auto keys = jwt::PublicKeys::from_pem({pems.begin(), pems.end()});
        return keys ? done(TrustedKeys{std::move(*keys), ""}) : done(std::move(keys).error());
    }
    if (!config.jwks_url().empty())
        return read_keys(providers, config.jwks_url(), config.jwks_ca_cert(), max_age, "", std::move(done));
    discover(providers, method,
             [&providers, ca = discovery_ca(config), max_age,
              done = std::move(done)](Result<OidcDiscovery> value) {
                 if (!value) return done(std::move(value).error());
                 read_keys(providers, value->keys, ca, max_age, value->issuer, done);
             });
}

int64_t leeway(int64_t value, int64_t fallback) {
    return value == 0 ? fallback : std::max<int64_t>(value, 0);
}

Result<jwt::Claims> verify_claims(const model::ACLAuthMethodConfig& config, const TrustedKeys& trusted,
                                  const std::string& token, int64_t now) {
    jwt::Expected expected;
    expected.issuer = trusted.issuer;
    expected.audiences = {config.bound_audiences().begin(), config.bound_audiences().end()};
    expected.algorithms = {config.signing_algs().begin(), config.signing_algs().end()};
    expected.leeway_ns = leeway(config.clock_skew_leeway(), kMinute);
    expected.default_lifetime_ns = std::max<int64_t>(1, leeway(config.expiration_leeway(), 150 * kSecond));
    DROVER_TRY(auto claims, jwt::verify(trusted.keys, token, expected, now));
    const auto& issuers = config.bound_issuer();
    const auto issuer = string_claim(claims, "iss");
    if (!issuers.empty() && std::find(issuers.begin(), issuers.end(), issuer) == issuers.end())
        return make_error(Code::Unauthenticated, "the token's issuer is \"{}\", expected \"{}\"",
                          issuer.substr(0, 200), join({issuers.begin(), issuers.end()}, ", "));
    return claims;
}

// Runs `check` with the cached keys and, if it fails, with the provider's current keys.
void verify_with_keys(IdentityProviders& providers, const AuthMethodPtr& method, const std::string& key_id,
                      const std::function<Result<jwt::Claims>(const TrustedKeys&)>& check,
                      const ResultCallback<jwt::Claims>& done) {
    const auto on_cached = [&providers, method, key_id, check, done](const Result<TrustedKeys>& known) {
        if (!known) return done(known.error());
        auto claims = check(*known);
        if (claims || !method->config().jwt_validation_pub_keys().empty()) return done(std::move(claims));
        const bool unknown_key =
            !key_id.empty() && std::ranges::none_of(known->keys.all(), [&](const auto& key) {
                return key.id.empty() || key.id == key_id;
            });
        trusted_keys(providers, method, kNewKeysAge,
                     [check, unknown_key, refused = claims.error(), done](const Result<TrustedKeys>& newest) {
                         if (newest) return done(check(*newest));
                         done(unknown_key ? newest.error() : refused);  // a token with a new key may be valid
                     });
    };
    trusted_keys(providers, method, kKeysAge, on_cached);
}

}  // namespace

std::string discovery_ca(const model::ACLAuthMethodConfig& config) {
    const auto& pems = config.discovery_ca_pem();
    return join({pems.begin(), pems.end()}, "\n");
}

std::string string_claim(const jwt::Claims& object, const char* name) {
    const auto found = object.find(name);
    return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

void discover(IdentityProviders& providers, const AuthMethodPtr& method, ResultCallback<OidcDiscovery> done) {
    const auto& url = method->config().oidc_discovery_url();
    providers.read(url + (url.ends_with('/') ? "" : "/") + ".well-known/openid-configuration",
                   discovery_ca(method->config()), kDiscoveryAge,
                   [url, done = std::move(done)](const Result<std::string>& text) {
                       text ? done(read_discovery(url, *text)) : done(text.error());
                   });
}

void verify_jwt(IdentityProviders& providers, Runtime& runtime, const AuthMethodPtr& method,
                std::string token, ResultCallback<jwt::Claims> done) {
    const auto check = [&runtime, method, token](const TrustedKeys& trusted) {
        return verify_claims(method->config(), trusted, token, runtime.unix_now());
    };
    verify_with_keys(providers, method, jwt::key_id_of(token), check, done);
}

void verify_user_info(IdentityProviders& providers, Runtime& runtime, const AuthMethodPtr& method,
                      std::string token, ResultCallback<jwt::Claims> done) {
    const auto check = [&runtime, token](const TrustedKeys& trusted) {
        return jwt::verify(trusted.keys, token, {.default_lifetime_ns = 0}, runtime.unix_now())
            .context("UserInfo");
    };
    verify_with_keys(providers, method, jwt::key_id_of(token), check, done);
}

}  // namespace drover::server
