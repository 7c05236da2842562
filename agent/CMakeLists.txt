# SPDX-License-Identifier: Apache-2.0
# The agent's parts, each a target of its own (drover_agent_<part>), in the order they use one another.
foreach(part IN ITEMS common probe store logs allocdir host devices link redaction integrations/common integrations/consul
    integrations/vault services templates artifacts storage/volumes storage/csi network task alloc metrics remote)
  add_subdirectory(${part})
endforeach()

# A separate target, so that the runners' tests use the real hook lists without linking the whole agent.
drover_room(NAME agent_wiring ROOM agent PCH FULL SRCS wiring.cpp SUBS agent_alloc)

# The whole client agent, which the daemon links.
drover_room(NAME agent PCH FULL DEPS base model oneshot ports fingerprint SUBS agent_consul agent_devices agent_follow
  agent_host agent_integrations agent_link agent_logs agent_metrics agent_network agent_remote agent_services
  agent_vault agent_wiring
  SRCS
    agent.cpp
    agent_files.cpp
    agent_stop.cpp
    agent_trials.cpp
    cgroup_parent.cpp
    integrations/integrations.cpp
    memory_protector.cpp
    node_metadata.cpp
    node_service.cpp
    node_service_devices.cpp
    restart_notice.cpp
    restore_reporter.cpp
    task_config_check.cpp
    trials/lost_addresses.cpp
    trials/write_trial.cpp
)
drover_test(NAME agent_node_service PCH FULL SRCS node_service_test.cpp restart_notice_test.cpp
  trials/lost_addresses_test.cpp DEPS agent)
