# SPDX-License-Identifier: Apache-2.0
# The agent's parts, each a target of its own (drover_agent_<part>), in the order they use one another.
drover_room(NAME agent_life ROOM agent PCH FULL SRCS failpoint.cpp life_hooks.cpp DEPS base)
foreach(part IN ITEMS store logs allocdir host devices link stats redaction neighbour consul vault services templates artifacts volumes csi task network alloc reach)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${part}/CMakeLists.txt)
    add_subdirectory(${part})
  endif()
endforeach()

# The room as a whole: what daemon/agent_main.cpp links.
drover_room(NAME agent PCH FULL SRCS agent.cpp agent_files.cpp identity.cpp neighbours.cpp node_service.cpp
  metrics/node_metrics.cpp metrics/task_counts.cpp DEPS base model oneshot ports fingerprint
  SUBS agent_alloc agent_consul agent_devices agent_follow agent_host agent_link agent_logs agent_neighbour agent_network agent_reach agent_services agent_stats agent_vault)
drover_test(NAME agent_node_service PCH FULL SRCS node_service_test.cpp DEPS agent)
