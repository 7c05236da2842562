# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_integrations ROOM agent PCH FULL
  SRCS client.cpp lease_renewer.cpp request_policy.cpp secret_keep.cpp secret_versions.cpp token_issuer.cpp token_life.cpp tokens.cpp watch.cpp
  DEPS base http SUBS agent_allocdir agent_redaction LIBS drover_proto_client)
drover_test(NAME agent_integrations PCH FULL SRCS request_policy_test.cpp secret_versions_test.cpp token_life_test.cpp DEPS agent_integrations)
