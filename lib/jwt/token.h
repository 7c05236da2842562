// SPDX-License-Identifier: Apache-2.0
// Signs and verifies JSON Web Tokens.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

#include "base/clock.h"
#include "jwt/keys.h"

namespace drover::jwt {

using Claims = nlohmann::json;  // always an object

constexpr size_t kTokenBytesMax = 16u << 10;

using Headers = std::map<std::string, std::string>;

// Signs the claims. Unless `headers` sets them, `alg` is RS256, `typ` is JWT and `kid` is the key's ID.
Result<std::string> sign(const SigningKey& key, const Claims& claims, Headers headers = {});

// Returns the names of the algorithms that verify() supports.
std::vector<std::string> supported_algorithms();

struct Expected {
    std::string issuer;                  // required `iss`; empty accepts any
    std::vector<std::string> audiences;  // `aud` must contain one of these; empty accepts any
    // The accepted signature algorithms. Empty accepts all supported ones: RS256, ES256, PS256, their
    // 384-bit and 512-bit variants, and EdDSA with Ed25519.
    std::vector<std::string> algorithms;
    int64_t leeway_ns = 60 * kSecond;  // tolerated clock skew
    // Lifetime of a token without `exp`, counted from `nbf` or `iat`. 0 means unlimited.
    int64_t default_lifetime_ns = 150 * kSecond;
    bool check_not_before = true;  // whether `nbf` and `iat` must have passed
};

// Returns the claims if one of the keys signed the token and it is valid at `now`, otherwise Unauthenticated.
// Errors reveal only the token's times, issuer, audience, algorithm and key ID.
Result<Claims> verify(const PublicKeys& keys, std::string_view token, const Expected& expected, int64_t now);

// Returns the unverified `kid` header, or "" if it is absent or the token is malformed.
std::string key_id_of(std::string_view token);

}  // namespace drover::jwt
