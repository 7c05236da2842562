# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_consul ROOM agent PCH FULL DEPS base http model SUBS agent_integrations LIBS drover_proto_consul
  SRCS
    attributes.cpp
    client.cpp
    mesh_access.cpp
    options.cpp
    relay.cpp
    unused.cpp
)
drover_test(NAME agent_consul PCH FULL DEPS agent_consul http_testing
  SRCS
    client_test.cpp
    relay_test.cpp
)
