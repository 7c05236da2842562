// SPDX-License-Identifier: Apache-2.0
// From what is claimed of somebody to what their token may do: the mappings of an auth method, and its
// binding rules. Pure.
#pragma once
#include "jwt/token.h"
#include "server-lite/state/state.h"

namespace drover::server {

// What the method takes over of the claims. Objects, and what is not there, are left out.
model::LoginClaims mapped_claims(const model::ACLAuthMethodConfig& config, const jwt::Claims& claims);

// What the text of a rule or a token's name may have in it is ${value.x}, and for names ${auth_method_name}
// and
// ${auth_method_type}.
Status check_placeholders(std::string_view text, bool of_name);
Status check_selector(const std::string& selector);

// A token without ids and times. InvalidArgument when no binding rule is for this one.
Result<model::ACLToken> token_of_login(const State& state, const model::ACLAuthMethod& method,
                                       const model::LoginClaims& claims);

}  // namespace drover::server
