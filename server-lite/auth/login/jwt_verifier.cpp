// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/jwt_verifier.h"

#include "base/clock.h"
#include "base/strings.h"

namespace drover::server {
namespace {

constexpr int64_t kDiscoveryNs = kHour;    // for which it is believed to stay as it is
constexpr int64_t kKeysNs = 10 * kMinute;  // the same of keys
constexpr int64_t kNewKeysNs = kSecond;    // between two looks for a key that is not known

struct Trusted {
    jwt::PublicKeys keys;
    std::string issuer;  // empty: any
};

Result<OidcDiscovery> read_discovery(const std::string& url, const std::string& text) {
    const auto said = jwt::Claims::parse(text, nullptr, false);
    if (!said.is_object())
        return make_error(Code::Aborted, "{}: the provider's answer is no JSON object", url);
    OidcDiscovery out{string_claim(said, "issuer"), string_claim(said, "jwks_uri"),
                      string_claim(said, "authorization_endpoint"), string_claim(said, "token_endpoint"),
                      string_claim(said, "userinfo_endpoint")};
    const auto without_slash = [](std::string_view address) {
        return address.ends_with('/') ? address.substr(0, address.size() - 1) : address;
    };
    if (without_slash(out.issuer) != without_slash(url))
        return make_error(Code::Aborted, "{}: the provider calls itself \"{}\"", url, out.issuer);
    if (out.keys.empty()) return make_error(Code::Aborted, "{}: the provider names no jwks_uri", url);
    const auto ways = said.find("token_endpoint_auth_methods_supported");
    if (ways != said.end() && ways->is_array())
        out.secret_in_body = std::find(ways->begin(), ways->end(), "client_secret_basic") == ways->end() &&
                             std::find(ways->begin(), ways->end(), "client_secret_post") != ways->end();
    return out;
}

void read_keys(IdentityProviders& providers, const std::string& url, const std::string& ca, int64_t age_ns,
               std::string issuer, ResultCallback<Trusted> done) {
    providers.read(
        url, ca, age_ns,
        [url, issuer = std::move(issuer), done = std::move(done)](const Result<std::string>& text) {
            if (!text) return done(text.error());
            auto keys = jwt::PublicKeys::from_jwks(*text);
            if (!keys) return done(make_error(Code::Aborted, "{}: {}", url, keys.error().message()));
            done(Trusted{std::move(*keys), issuer});
        });
}

void trusted_keys(IdentityProviders& providers, const AuthMethodPtr& method, int64_t age_ns,
                  ResultCallback<Trusted> done) {
    const auto& config = method->config();
    const auto& pems = config.jwt_validation_pub_keys();
    if (!pems.empty()) {
        auto keys = jwt::PublicKeys::from_pem({pems.begin(), pems.end()});
        return keys ? done(Trusted{std::move(*keys), ""}) : done(std::move(keys).error());
    }
    if (!config.jwks_url().empty())
        return read_keys(providers, config.jwks_url(), config.jwks_ca_cert(), age_ns, "", std::move(done));
    discover(
        providers, method,
        [&providers, ca = discovery_ca(config), age_ns, done = std::move(done)](Result<OidcDiscovery> said) {
            if (!said) return done(std::move(said).error());
            read_keys(providers, said->keys, ca, age_ns, said->issuer, done);
        });
}

bool is_for(const jwt::Claims& claims, const std::vector<std::string>& audiences) {
    const auto found = claims.find("aud");
    if (found == claims.end()) return false;
    const auto named = found->is_array() ? *found : jwt::Claims::array({*found});
    return std::any_of(audiences.begin(), audiences.end(), [&](const std::string& one) {
        return std::find(named.begin(), named.end(), one) != named.end();
    });
}

int64_t leeway(int64_t said, int64_t usual) {
    return said == 0 ? usual : std::max<int64_t>(said, 0);
}

Result<jwt::Claims> believe(const model::ACLAuthMethodConfig& config, const Trusted& trusted,
                            const std::string& token, const std::vector<std::string>& audiences,
                            int64_t now) {
    jwt::Expected expected;
    expected.issuer = trusted.issuer;
    expected.audiences = {config.bound_audiences().begin(), config.bound_audiences().end()};
    expected.algorithms = {config.signing_algs().begin(), config.signing_algs().end()};
    expected.leeway_ns = leeway(config.clock_skew_leeway(), kMinute);
    expected.default_lifetime_ns = std::max<int64_t>(1, leeway(config.expiration_leeway(), 150 * kSecond));
    DROVER_TRY(auto claims, jwt::verify(trusted.keys, token, expected, now));
    if (!audiences.empty() && !is_for(claims, audiences))
        return make_error(Code::Unauthenticated, "the token is not for \"{}\"", join(audiences, ", "));
    const auto& issuers = config.bound_issuer();
    const auto issuer = string_claim(claims, "iss");
    if (!issuers.empty() && std::find(issuers.begin(), issuers.end(), issuer) == issuers.end())
        return make_error(Code::Unauthenticated, "the token's issuer is \"{}\"; \"{}\" is expected",
                          issuer.substr(0, 200), join({issuers.begin(), issuers.end()}, ", "));
    return claims;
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
                   discovery_ca(method->config()), kDiscoveryNs,
                   [url, done = std::move(done)](const Result<std::string>& text) {
                       text ? done(read_discovery(url, *text)) : done(text.error());
                   });
}

void verify_jwt(IdentityProviders& providers, Runtime& runtime, const AuthMethodPtr& method,
                std::string token, std::vector<std::string> audiences, ResultCallback<jwt::Claims> done) {
    const auto check = [&runtime, method, token = std::move(token),
                        audiences = std::move(audiences)](const Trusted& trusted) {
        return believe(method->config(), trusted, token, audiences, runtime.unix_now());
    };
    trusted_keys(providers, method, kKeysNs,
                 [&providers, method, check, done = std::move(done)](const Result<Trusted>& known) {
                     if (!known) return done(known.error());
                     auto claims = check(*known);
                     if (claims || !method->config().jwt_validation_pub_keys().empty())
                         return done(std::move(claims));
                     trusted_keys(providers, method, kNewKeysNs,
                                  [check, refused = claims.error(), done](const Result<Trusted>& newest) {
                                      newest ? done(check(*newest)) : done(refused);
                                  });
                 });
}

}  // namespace drover::server
