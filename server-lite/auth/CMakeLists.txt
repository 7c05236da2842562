# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    authoritative_region.cpp
    authorizer.cpp
    gang_access.cpp
    login/claims.cpp
    login/client_assertion.cpp
    login/jwt_verifier.cpp
    login/oidc.cpp
    login/providers.cpp
    node_tokens.cpp
    redactor.cpp
    run_owner.cpp
    token_resolver.cpp
)
