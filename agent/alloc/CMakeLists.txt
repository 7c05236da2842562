# SPDX-License-Identifier: Apache-2.0
# What is pure, apart from the runner.
drover_room(NAME agent_coordinator ROOM agent PCH STD DEPS base
  SRCS
    coordinator.cpp
    diff.cpp
    health.cpp
)
drover_test(NAME agent_coordinator DEPS agent_coordinator
  SRCS
    coordinator_test.cpp
    diff_test.cpp
    health_test.cpp
)
drover_room(NAME agent_alloc_machine ROOM agent PCH FULL DEPS base model SUBS agent_coordinator agent_task_machine
  SRCS
    alloc_machine.cpp
    alloc_machine_deadline.cpp
    alloc_machine_pause.cpp
    alloc_machine_restart.cpp
    alloc_machine_shutdown.cpp
    alloc_machine_stop.cpp
    alloc_spec.cpp
    node_fault.cpp
    serving.cpp
    start_gate.cpp
)
drover_test(NAME agent_alloc_machine PCH FULL DEPS agent_alloc_machine
  SRCS
    alloc_machine_crash_test.cpp
    alloc_machine_shutdown_test.cpp
    alloc_machine_test.cpp
    serving_test.cpp
)

drover_room(NAME agent_alloc ROOM agent PCH FULL DEPS base http model ports SUBS agent_alloc_machine agent_network
  agent_host agent_task agent_volumes
  SRCS
    alloc_disk.cpp
    alloc_registry.cpp
    alloc_registry_gc.cpp
    alloc_registry_restore.cpp
    alloc_registry_stop.cpp
    alloc_requests.cpp
    alloc_runner.cpp
    docker_routing.cpp
    hooks/csi_hook.cpp
    hooks/disk_transfer.cpp
    hooks/handover_hook.cpp
    hooks/handover_watch.cpp
    hooks/network_hook.cpp
    hooks/node_check_hook.cpp
    hooks/services_hook.cpp
    hooks/transparent_hook.cpp
    instances.cpp
    prefetcher.cpp
)
drover_test(NAME agent_alloc PCH FULL DEPS agent_wiring http_testing
  SRCS
    alloc_registry_restore_test.cpp
    alloc_registry_test.cpp
    alloc_requests_test.cpp
    alloc_runner_test.cpp
    alloc_stats_test.cpp
    capabilities_test.cpp
    credentials_test.cpp
    hooks/handover_hook_test.cpp
    hooks/hooks_test.cpp
    hooks/network_hook_test.cpp
    hooks/services_hook_test.cpp
    identity_test.cpp
    lost_state_test.cpp
    outage_test.cpp
    recover_test.cpp
    templates_test.cpp
    upgrade_test.cpp
)
add_dependencies(agent_alloc_test drover-logd)
