// SPDX-License-Identifier: Apache-2.0
// Signed tokens: sign() makes one, verify() says whether to believe one and what it claims.
//
//     DROVER_TRY(const auto keys, jwt::PublicKeys::from_jwks(text));
//     jwt::Expected expected;
//     expected.issuer = "https://issuer.example";
//     expected.audiences = {"drover"};
//     DROVER_TRY(const auto claims, jwt::verify(keys, token, expected, unix_now()));
//     claims["sub"] ...
#pragma once
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

#include "base/clock.h"
#include "jwt/keys.h"

namespace drover::jwt {

using Claims = nlohmann::json;  // always an object

constexpr size_t kTokenBytesMax = 16u << 10;

Result<std::string> sign(const SigningKey& key, const Claims& claims);  // RS256

struct Expected {
    std::string issuer;                   // exactly this; empty: any
    std::vector<std::string> audiences;   // the token names at least one of them; empty: any
    std::vector<std::string> algorithms;  // empty: RS256/384/512, ES256/384/512, PS256/384/512. Others never
    int64_t leeway_ns = 60 * kSecond;     // how far the issuer's clock may be from ours
    // How long a token without `exp` is good, from its `nbf` or `iat` on. 0: for ever.
    int64_t default_lifetime_ns = 150 * kSecond;
};

// The claims of a token that one of the keys has signed, and that is good at `now`. Else Unauthenticated,
// with what is wrong in words for the operator; they show nothing of the token but its times, issuer,
// audience, algorithm and key id.
Result<Claims> verify(const PublicKeys& keys, std::string_view token, const Expected& expected, int64_t now);

// The id of the key that is said to have signed it (`kid`), for who has many; empty: it says none, or is no
// token.
std::string key_id_of(std::string_view token);

}  // namespace drover::jwt
