# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_network ROOM agent PCH FULL DEPS base model net SUBS agent_task LIBS nlohmann_json::nlohmann_json
  SRCS
    alloc_network.cpp
    bridge_config.cpp
    cni.cpp
    leases.cpp
    redirect.cpp
)
drover_test(NAME agent_network PCH FULL DEPS agent_network
  SRCS
    alloc_network_test.cpp
    cni_test.cpp
)
