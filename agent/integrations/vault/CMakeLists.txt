# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_vault ROOM agent PCH FULL DEPS base http model SUBS agent_integrations LIBS drover_proto_vault
  drover_proto_client
  SRCS
    client.cpp
    lifetime.cpp
    options.cpp
)
