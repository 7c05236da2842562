# SPDX-License-Identifier: Apache-2.0
# The configuration checks are a separate target, so that the CLI tests need not link the whole agent.
drover_room(NAME daemon_config ROOM daemon PCH FULL
  SRCS
    address_template.cpp
    agent_address.cpp
    agent_config.cpp
    agent_nomad_state.cpp
    agent_protection.cpp
    config_findings.cpp
    enrollment.cpp
    integration_flags.cpp
    join/plan.cpp
    plugin_findings.cpp
    plugin_installer.cpp
    tasks_unit.cpp
  DEPS base cgroup cloud proto template model jobspec api fingerprint server-lite tls
  LIBS drover_agent_consul drover_agent_vault drover_agent_host)

drover_room(NAME daemon PCH FULL
  SRCS
    agent_leave.cpp
    agent_memory.cpp
    agent_process.cpp
    agent_process_join.cpp
    agent_self.cpp
    certificate_renewer.cpp
    config_json.cpp
    credential_sources.cpp
    dev_docker.cpp
    expiry_monitor.cpp
    join/auto_joiner.cpp
    join/lookup.cpp
    join/probe.cpp
    syslog_writer.cpp
  DEPS agent base cgroup cloud proto model jobspec ports api fingerprint server-lite ui
  SUBS daemon_config)

drover_test(NAME cli_address_template SRCS address_template_test.cpp address_template.cpp DEPS base template)
drover_test(NAME daemon_memory SRCS agent_memory_test.cpp agent_memory.cpp DEPS base cgroup)
target_link_libraries(drover_daemon PUBLIC drover_discovery drover_migrate_node)

add_executable(drover-purge purge_main.cpp)
target_link_libraries(drover-purge PRIVATE drover_flags drover_cgroup drover_net)
set_target_properties(drover-purge PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover)
install(TARGETS drover-purge RUNTIME DESTINATION libexec/drover COMPONENT debian EXCLUDE_FROM_ALL)
