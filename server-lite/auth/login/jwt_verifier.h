// SPDX-License-Identifier: Apache-2.0
// Verifies a JWT with the keys that an auth method trusts: configured ones, or those that the issuer
// publishes. If verification fails, the issuer may have rotated its keys, so they are fetched again, at a
// limited rate.
#pragma once
#include "jwt/token.h"
#include "server-lite/auth/login/providers.h"
#include "server-lite/state/state.h"

namespace drover::server {

using AuthMethodPtr = RowPtr<AuthMethods>;
template <class T>
using ResultCallback = std::function<void(Result<T>)>;  // called on any thread

// An OIDC provider's discovery document.
struct OidcDiscovery {
    std::string issuer, keys, login, token, user_info;  // the issuer, then endpoint URLs
    // the provider supports client_secret_post but not client_secret_basic
    bool secret_in_body = false;
};
std::string discovery_ca(const model::ACLAuthMethodConfig& config);     // CAs for the provider, as PEM
std::string string_claim(const jwt::Claims& object, const char* name);  // empty if missing
void discover(IdentityProviders& providers, const AuthMethodPtr& method, ResultCallback<OidcDiscovery> done);

// Passes the token's claims to `done`. Fails with Unauthenticated if the token is invalid, or with Aborted if
// the verification keys cannot be fetched. The token must name one of the method's bound audiences, if any.
void verify_jwt(IdentityProviders& providers, Runtime& runtime, const AuthMethodPtr& method,
                std::string token, ResultCallback<jwt::Claims> done);
// Like verify_jwt(), for a signed UserInfo response, which need not have an issuer, audience or expiry.
void verify_user_info(IdentityProviders& providers, Runtime& runtime, const AuthMethodPtr& method,
                      std::string token, ResultCallback<jwt::Claims> done);

}  // namespace drover::server
