// SPDX-License-Identifier: Apache-2.0
// Turns a login's claims into an ACL token, using the auth method's claim mappings and binding rules. These
// functions have no side effects.
#pragma once
#include "jwt/token.h"
#include "server-lite/state/state.h"

namespace drover::server {

// Applies the method's claim mappings. Skips claims that are missing or null. Fails with Unauthenticated for
// a claim of the wrong type, because skipping it could satisfy a negated selector.
Result<model::LoginClaims> mapped_claims(const model::ACLAuthMethodConfig& config, const jwt::Claims& claims);

// Validates the placeholders of a bind name or token name: ${value.x}, and in token names also
// ${auth_method_name} and ${auth_method_type}.
Status check_placeholders(std::string_view text, bool is_token_name);
Status check_selector(const std::string& selector);

// Builds the ACL token that the binding rules grant for `claims`. The caller fills in its IDs and times.
// Fails with InvalidArgument if no rule matches.
Result<model::ACLToken> token_of_login(const State& state, const model::ACLAuthMethod& method,
                                       const model::LoginClaims& claims);

}  // namespace drover::server
