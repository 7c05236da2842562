// SPDX-License-Identifier: Apache-2.0
// Verifies the JWTs that this cluster signs for its own use.
#pragma once
#include "jwt/token.h"
#include "server-lite/state/state.h"

namespace drover::server {

// The JWT audience that this cluster accepts. Tokens for other audiences, such as Vault, grant no access to
// it.
inline constexpr const char* kClusterAudience = "nomadproject.io";

inline Result<jwt::Claims> verify_cluster_token(const State& state, const std::string& token, int64_t now,
                                                int64_t leeway_ns) {
    const auto key = state.signing_keys.get(jwt::key_id_of(token));
    if (!key) return make_error(Code::Unauthenticated, "the token is not signed by a key of this cluster");
    DROVER_TRY(const auto keys, jwt::PublicKeys::from_jwks(key->public_key()));
    jwt::Expected expected;
    expected.audiences = {kClusterAudience};
    expected.leeway_ns = leeway_ns;
    expected.default_lifetime_ns = 0;
    // The cluster postdates no token, so a future start only means that the signer's clock was ahead.
    expected.check_not_before = false;
    return jwt::verify(keys, token, expected, now);
}

}  // namespace drover::server
