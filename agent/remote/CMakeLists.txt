# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_remote ROOM agent PCH FULL DEPS base ports SUBS agent_allocdir agent_network
  SRCS
    port_relay.cpp
    upload.cpp
)
