// SPDX-License-Identifier: Apache-2.0
#include "jwt/token.h"

#include <cjose/cjose.h>
#include <openssl/err.h>
#include <openssl/evp.h>

#include <algorithm>
#include <cmath>

#include "base/escape.h"
#include "base/json.h"
#include "base/strings.h"
#include "jwt/base64url.h"

namespace drover::jwt {
namespace {

constexpr int kDepthMax = 16;

struct Algorithm {
    std::string_view name;
    std::string_view curve;  // the elliptic curve; empty for RSA algorithms
};
constexpr Algorithm kAlgorithms[] = {
    {"RS256", ""}, {"RS384", ""},      {"RS512", ""},      {"PS256", ""},      {"PS384", ""},
    {"PS512", ""}, {"ES256", "P-256"}, {"ES384", "P-384"}, {"ES512", "P-521"}, {"EdDSA", "Ed25519"}};

template <class... Args>
Error refused(fmt::format_string<Args...> format, Args&&... args) {
    ERR_clear_error();
    return make_error(Code::Unauthenticated, format, std::forward<Args>(args)...);
}

std::string shown(std::string_view text) {  // makes token content safe for an error message
    return visible(std::string(text.substr(0, 200)));
}

using Jws = std::unique_ptr<cjose_jws_t, decltype(&cjose_jws_release)>;

// The decoded parts of a token in compact serialization.
struct TokenParts {
    nlohmann::json header;
    std::string payload, signature;
};

std::optional<TokenParts> parse(std::string_view token) {
    if (token.size() > kTokenBytesMax || std::ranges::count(token, '.') != 2) return std::nullopt;
    std::vector<std::string> decoded;
    for (const auto& part : split(token, '.')) {
        auto bytes = from_base64_url(part);
        if (!bytes || is_truncated_base64(part)) return std::nullopt;
        decoded.push_back(std::move(*bytes));
    }
    auto header = try_parse_json(decoded[0]);
    if (!header.is_object()) return std::nullopt;
    return TokenParts{std::move(header), std::move(decoded[1]), std::move(decoded[2])};
}

bool is_ed25519_signature(std::string_view raw_key, std::string_view text, std::string_view signature) {
    const auto bytes = [](std::string_view view) {
        return reinterpret_cast<const unsigned char*>(view.data());
    };
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
        EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, bytes(raw_key), raw_key.size()),
        EVP_PKEY_free);
    const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
    return key && context && EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
           EVP_DigestVerify(context.get(), bytes(signature), signature.size(), bytes(text), text.size()) == 1;
}

bool is_signed_by(const PublicKeys::Key& key, std::string_view token, const TokenParts& parts) {
    if (!key.handle)
        return is_ed25519_signature(key.ed25519, token.substr(0, token.rfind('.')), parts.signature);
    cjose_err error{};
    const Jws jws(cjose_jws_import(token.data(), token.size(), &error), cjose_jws_release);
    return jws && cjose_jws_verify(jws.get(), key.handle.get(), &error);
}

Result<Claims> read_claims(std::string_view payload) {
    bool deep = false;
    auto claims = try_parse_json(payload, [&](int depth, Claims::parse_event_t, const Claims&) {
        return !(deep |= depth > kDepthMax);
    });
    if (!claims.is_object() || deep) return refused("the token's claims are not a JSON object");
    return claims;
}

// Returns a time claim in Unix nanoseconds, or nullopt if it is absent.
Result<std::optional<int64_t>> time_of(const Claims& claims, const char* name) {
    const auto found = claims.find(name);
    if (found == claims.end() || found->is_null()) return std::optional<int64_t>();
    const double seconds = found->is_number() ? found->get<double>() : std::nan("");
    if (!(seconds >= 0 && seconds < 9e9)) return refused("the token's \"{}\" is not a time in seconds", name);
    return std::optional(static_cast<int64_t>(seconds * kSecond));
}

Status check_times(const Claims& claims, const Expected& expected, int64_t now) {
    DROVER_TRY(auto expires, time_of(claims, "exp"));
    DROVER_TRY(const auto begins, time_of(claims, "nbf"));
    DROVER_TRY(const auto issued, time_of(claims, "iat"));
    const int64_t from = std::max(begins.value_or(0), issued.value_or(0));
    if (!expires && expected.default_lifetime_ns > 0) {
        if (from == 0) return refused("the token has none of \"exp\", \"nbf\" and \"iat\"");
        expires = from + expected.default_lifetime_ns;
    }
    if (expires && *expires + expected.leeway_ns <= now)
        return refused("the token has expired at {}; the current time is {}", format_rfc3339(*expires),
                       format_rfc3339(now));
    if (expected.check_not_before && from - expected.leeway_ns > now)
        return refused("the token is not valid before {}; the current time is {}: check for clock skew",
                       format_rfc3339(from), format_rfc3339(now));
    return {};
}

Status check_names(const Claims& claims, const Expected& expected) {
    const auto issuer = claims.find("iss");
    if (!expected.issuer.empty() && (issuer == claims.end() || *issuer != expected.issuer))
        return refused("the token's issuer is \"{}\", expected \"{}\"",
                       issuer != claims.end() && issuer->is_string() ? shown(issuer->get<std::string>()) : "",
                       expected.issuer);
    if (expected.audiences.empty()) return {};
    std::vector<std::string> named;
    if (const auto found = claims.find("aud"); found != claims.end())
        for (const auto& one : found->is_array() ? *found : Claims::array({*found}))
            if (one.is_string()) named.push_back(one.get<std::string>());
    for (const auto& one : named)
        if (std::find(expected.audiences.begin(), expected.audiences.end(), one) != expected.audiences.end())
            return {};
    return refused("the token's audience is \"{}\", expected \"{}\"", shown(join(named, ", ")),
                   join(expected.audiences, ", "));
}

}  // namespace

Result<std::string> sign(const SigningKey& key, const Claims& claims, Headers headers) {
    cjose_err error{};
    const std::unique_ptr<cjose_header_t, decltype(&cjose_header_release)> header(cjose_header_new(&error),
                                                                                  cjose_header_release);
    headers.emplace(CJOSE_HDR_ALG, "RS256");
    headers.emplace("typ", "JWT");
    if (const char* id = cjose_jwk_get_kid(key.handle().get(), nullptr)) headers.emplace(CJOSE_HDR_KID, id);
    const auto set_header = [&](const auto& field) {
        return cjose_header_set(header.get(), field.first.c_str(), field.second.c_str(), &error);
    };
    const auto text = dump_json(claims);
    Jws jws(nullptr, cjose_jws_release);
    if (header && std::ranges::all_of(headers, set_header))
        jws.reset(cjose_jws_sign(key.handle().get(), header.get(),
                                 reinterpret_cast<const uint8_t*>(text.data()), text.size(), &error));
    const char* out = nullptr;  // owned by jws
    if (!jws || !cjose_jws_export(jws.get(), &out, &error)) {
        ERR_clear_error();
        return make_error(Code::Internal, "cannot sign the token: {}", error.message);
    }
    return std::string(out);
}

std::vector<std::string> supported_algorithms() {
    std::vector<std::string> names;
    for (const auto& algorithm : kAlgorithms) names.emplace_back(algorithm.name);
    return names;
}

Result<Claims> verify(const PublicKeys& keys, std::string_view token, const Expected& expected, int64_t now) {
    if (token.size() > kTokenBytesMax) return refused("the token has more than {} bytes", kTokenBytesMax);
    const auto parts = parse(token);
    if (!parts) return refused("the token is not a well-formed signed JWT");
    const auto name = text_at(parts->header, "alg");
    const auto* algorithm = std::find_if(std::begin(kAlgorithms), std::end(kAlgorithms),
                                         [&](const Algorithm& known) { return known.name == name; });
    const auto& wanted = expected.algorithms;
    if (algorithm == std::end(kAlgorithms) ||
        (!wanted.empty() && std::find(wanted.begin(), wanted.end(), name) == wanted.end()))
        return refused("the token is signed with algorithm \"{}\", which is not accepted", shown(name));
    if (parts->header.contains("crit")) return refused("the token has unsupported extensions (\"crit\")");
    const auto id = text_at(parts->header, "kid");
    size_t tried = 0;
    bool good = false;
    for (const auto& key : keys.all()) {
        if (key.curve != algorithm->curve || (!id.empty() && !key.id.empty() && key.id != id)) continue;
        ++tried;
        if ((good = is_signed_by(key, token, *parts))) break;
    }
    if (tried == 0)
        return refused("the token is signed by key \"{}\", which is unknown or has been removed", shown(id));
    if (!good) return refused("the token's signature is invalid");
    DROVER_TRY(auto claims, read_claims(parts->payload));
    DROVER_CHECK(check_times(claims, expected, now));
    DROVER_CHECK(check_names(claims, expected));
    return claims;
}

std::string key_id_of(std::string_view token) {
    const auto parts = parse(token);
    return parts ? text_at(parts->header, "kid") : "";
}

}  // namespace drover::jwt
