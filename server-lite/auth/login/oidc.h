// SPDX-License-Identifier: Apache-2.0
// OIDC login: the authorization code flow with PKCE, state and nonce. The session data travels in the `state`
// parameter, encrypted with a root key. Servers store nothing, so a login survives a leader change and
// abandoned logins use no memory.
#pragma once
#include "server-lite/auth/login/jwt_verifier.h"

namespace drover::cluster {
class OidcCompleteRequest;
class OidcUrlRequest;
}  // namespace drover::cluster

namespace drover::server {

class Keyring;

// Yields the ID of the root key to encrypt with.
using ActiveRootKey = std::function<void(ResultCallback<std::string>)>;

// Yields the provider's authorization URL, to which the browser is redirected.
void oidc_url(Runtime& runtime, const Keyring& keyring, IdentityProviders& providers,
              const ActiveRootKey& active_key, const AuthMethodPtr& method,
              const cluster::OidcUrlRequest& request, ResultCallback<std::string> done);
// Exchanges the authorization code, verifies the ID token and yields the user's claims. `cluster_key` signs
// the client assertion, if the method asks for that.
void oidc_complete(Runtime& runtime, const Keyring& keyring, IdentityProviders& providers,
                   const AuthMethodPtr& method, const cluster::OidcCompleteRequest& request,
                   const std::optional<jwt::SigningKey>& cluster_key, ResultCallback<jwt::Claims> done);

}  // namespace drover::server
