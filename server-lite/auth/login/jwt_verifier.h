// SPDX-License-Identifier: Apache-2.0
// Whether to believe a signed token, by the keys that an auth method trusts: those of its configuration, or
// those that the issuer publishes. A token that these do not vouch for may be signed by a newer key: the
// issuer is asked again then, but not for each.
#pragma once
#include "jwt/token.h"
#include "server-lite/auth/login/providers.h"
#include "server-lite/state/state.h"

namespace drover::server {

using AuthMethodPtr = RowPtr<AuthMethods>;
template <class T>
using ResultCallback = std::function<void(Result<T>)>;  // on any thread

// What an OIDC provider says of itself.
struct OidcDiscovery {
    std::string issuer, keys, login, token, user_info;  // but for the first these are addresses
    bool secret_in_body = false;                        // it takes the client's secret nowhere else
};
std::string discovery_ca(const model::ACLAuthMethodConfig& config);  // of the provider's own certificate
std::string string_claim(const jwt::Claims& object, const char* name);  // empty when there is none
void discover(IdentityProviders& providers, const AuthMethodPtr& method, ResultCallback<OidcDiscovery> done);

// The claims. Unauthenticated: not believed; Aborted: its keys cannot be had. It must be for one of
// the method's audiences, and for one of these, where there are any.
void verify_jwt(IdentityProviders& providers, Runtime& runtime, const AuthMethodPtr& method,
                std::string token, std::vector<std::string> audiences, ResultCallback<jwt::Claims> done);

}  // namespace drover::server
