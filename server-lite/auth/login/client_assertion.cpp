// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/login/client_assertion.h"

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "jwt/token.h"

namespace drover::server {
namespace {

constexpr int64_t kAssertionTtlSeconds = 300;
constexpr uint64_t kPemFileBytesMax = 1u << 20;

Status check_choice(std::string_view field, const std::string& value,
                    const std::vector<std::string>& choices) {
    if (std::ranges::find(choices, value) != choices.end()) return {};
    return make_error(Code::InvalidArgument, "{} is {:?}; expected one of: {}", field, value,
                      join(choices, ", "));
}

Result<std::string> inline_or_file(const std::string& pem, const std::string& path) {
    if (path.empty()) return pem;
    return read_file(path, kPemFileBytesMax);
}

Result<std::string> assertion_key_id(const model::OIDCClientAssertionKey& key) {
    if (!key.key_id().empty()) return key.key_id();
    DROVER_TRY(const auto pem, inline_or_file(key.pem_cert(), key.pem_cert_file()));
    return jwt::certificate_thumbprint(pem, key.key_id_header() == "x5t" ? "sha1" : "sha256");
}

Result<jwt::SigningKey> assertion_key(const model::ACLAuthMethodConfig& config) {
    const auto& assertion = config.oidc_client_assertion();
    if (!assertion.has_private_key()) return jwt::SigningKey::hmac(config.oidc_client_secret());
    const auto& key = assertion.private_key();
    DROVER_TRY(const auto pem, inline_or_file(key.pem_key(), key.pem_key_file()));
    return jwt::SigningKey::from_pem(pem);
}

Status complete_private_key(model::OIDCClientAssertionKey& key) {
    if (key.pem_key().empty() == key.pem_key_file().empty())
        return Error(Code::InvalidArgument, "set exactly one of PemKey and PemKeyFile");
    if (!key.key_id().empty() + !key.pem_cert().empty() + !key.pem_cert_file().empty() != 1)
        return Error(Code::InvalidArgument, "set exactly one of KeyID, PemCert and PemCertFile");
    for (const auto& path : {key.pem_key_file(), key.pem_cert_file()})
        if (!path.empty() && !path.starts_with('/'))
            return make_error(Code::InvalidArgument, "{:?} is not an absolute path", path);
    const auto headers =
        key.key_id().empty() ? std::vector<std::string>{"x5t#S256", "x5t"} : std::vector<std::string>{"kid"};
    if (key.key_id_header().empty()) key.set_key_id_header(headers.front());
    DROVER_CHECK(check_choice("KeyIDHeader", key.key_id_header(), headers));
    if (!key.pem_key().empty()) DROVER_CHECK(jwt::SigningKey::from_pem(key.pem_key()).context("PemKey"));
    if (!key.pem_cert().empty()) DROVER_CHECK(assertion_key_id(key).context("PemCert"));
    return {};
}

// RFC 7518 requires an HMAC key to be at least as long as the hash.
Status check_hmac_secret(const std::string& algorithm, const std::string& secret) {
    DROVER_CHECK(check_choice("KeyAlgorithm", algorithm, {"HS256", "HS384", "HS512"}));
    const auto bytes_min = *parse_uint(algorithm.substr(2)) / 8;
    if (secret.size() >= bytes_min) return {};
    return make_error(Code::InvalidArgument, "OIDCClientSecret has {} bytes; {} needs at least {}",
                      secret.size(), algorithm, bytes_min);
}

}  // namespace

Status complete_client_assertion(model::ACLAuthMethodConfig& config) {
    auto& assertion = *config.mutable_oidc_client_assertion();
    const auto& source = assertion.key_source();
    DROVER_CHECK(check_choice("KeySource", source, {"nomad", "private_key", "client_secret"}));
    if (assertion.has_private_key() != (source == "private_key"))
        return Error(Code::InvalidArgument, "set PrivateKey if and only if KeySource is \"private_key\"");
    for (const char* name : {"alg", "kid", "x5t", "x5t#S256"})
        if (assertion.extra_headers().contains(name))
            return make_error(Code::InvalidArgument,
                              "ExtraHeaders cannot set \"{}\"; use KeyAlgorithm or PrivateKey", name);
    if (assertion.audience().empty()) assertion.add_audience(config.oidc_discovery_url());
    if (assertion.key_algorithm().empty())
        assertion.set_key_algorithm(source == "client_secret" ? "HS256" : "RS256");

    const auto& algorithm = assertion.key_algorithm();
    if (source == "client_secret") return check_hmac_secret(algorithm, config.oidc_client_secret());
    if (source == "nomad") return check_choice("KeyAlgorithm", algorithm, {"RS256"});
    DROVER_CHECK(check_choice("KeyAlgorithm", algorithm, {"RS256", "RS384", "RS512"}));
    return complete_private_key(*assertion.mutable_private_key()).context("PrivateKey");
}

bool signs_with_cluster_key(const model::ACLAuthMethodConfig& config) {
    return config.oidc_client_assertion().key_source() == "nomad";
}

Result<std::string> sign_client_assertion(Runtime& runtime, const model::ACLAuthMethodConfig& config,
                                          const std::optional<jwt::SigningKey>& cluster_key) {
    const auto& assertion = config.oidc_client_assertion();
    jwt::Headers headers(assertion.extra_headers().begin(), assertion.extra_headers().end());
    headers["alg"] = assertion.key_algorithm();
    if (assertion.has_private_key()) {
        const auto& key = assertion.private_key();
        DROVER_TRY(headers[key.key_id_header()], assertion_key_id(key));
    }
    const int64_t now = runtime.unix_now() / kSecond;
    const std::vector<std::string> audience(assertion.audience().begin(), assertion.audience().end());
    jwt::Claims claims;
    claims["iss"] = claims["sub"] = config.oidc_client_id();
    claims["aud"] = audience.size() == 1 ? jwt::Claims(audience[0]) : jwt::Claims(audience);
    claims["jti"] = runtime.new_uuid();
    claims["iat"] = now;
    claims["nbf"] = now - 1;  // tolerates a provider whose clock is slightly behind
    claims["exp"] = now + kAssertionTtlSeconds;
    if (cluster_key) return jwt::sign(*cluster_key, claims, headers);
    DROVER_TRY(const auto key, assertion_key(config));
    return jwt::sign(key, claims, headers);
}

}  // namespace drover::server
