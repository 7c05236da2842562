# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_integrations ROOM agent PCH FULL DEPS base http SUBS agent_allocdir agent_redaction LIBS
  drover_proto_client
  SRCS
    client.cpp
    fingerprinter.cpp
    lease_renewer.cpp
    request_policy.cpp
    secret_store.cpp
    secret_versions.cpp
    token_issuer.cpp
    token_renewer.cpp
    tokens.cpp
)
drover_test(NAME agent_integrations PCH FULL DEPS agent_integrations
  SRCS
    request_policy_test.cpp
    secret_versions_test.cpp
    token_renewer_test.cpp
)
