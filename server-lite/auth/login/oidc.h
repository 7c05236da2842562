// SPDX-License-Identifier: Apache-2.0
// The login at an OIDC provider: authorization code flow with PKCE, state and nonce. What must be known again
// when somebody comes back from there travels with them, sealed by a root key: a server remembers nothing, so
// a login goes on when its leader is lost, and nobody can fill the memory with logins that never end.
#pragma once
#include "server-lite/auth/login/jwt_verifier.h"
#include "server-lite/leader/core.h"

namespace drover::cluster {
class OidcCompleteRequest;
class OidcUrlRequest;
}  // namespace drover::cluster

namespace drover::server {

// Where to send the browser.
void oidc_url(Core& core, const AuthMethodPtr& method, const cluster::OidcUrlRequest& request,
              ResultCallback<std::string> done);
// The claims of who has come back. Errors as of check_proof().
void oidc_complete(Core& core, const AuthMethodPtr& method, const cluster::OidcCompleteRequest& request,
                   ResultCallback<jwt::Claims> done);

}  // namespace drover::server
