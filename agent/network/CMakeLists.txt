# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_network ROOM agent PCH FULL SRCS alloc_network.cpp cni.cpp host_ports.cpp leases.cpp netns.cpp redirect.cpp DEPS base model
  SUBS agent_task LIBS nlohmann_json::nlohmann_json)
drover_test(NAME agent_network PCH FULL SRCS cni_test.cpp alloc_network_test.cpp DEPS agent_network)
