# SPDX-License-Identifier: Apache-2.0
# The agent's parts, each a target of its own (drover_agent_<part>), in the order they use one another.
foreach(part IN ITEMS common store logs allocdir host devices link metrics redaction integrations/common integrations/consul
    integrations/vault services templates artifacts storage/volumes storage/csi network task alloc remote)
  add_subdirectory(${part})
endforeach()

# The room as a whole: what daemon/agent_main.cpp links.
drover_room(NAME agent PCH FULL DEPS base model oneshot ports fingerprint SUBS agent_alloc agent_consul agent_devices
  agent_follow agent_host agent_link agent_logs agent_integrations agent_network agent_remote agent_services
  agent_metrics agent_vault
  SRCS
    agent.cpp
    agent_files.cpp
    integrations/integrations.cpp
    metrics/node_metrics.cpp
    metrics/task_counts.cpp
    node_service.cpp
)
drover_test(NAME agent_node_service PCH FULL SRCS node_service_test.cpp DEPS agent)
