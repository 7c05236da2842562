# SPDX-License-Identifier: Apache-2.0
# The pure machine apart from what performs it.
drover_room(NAME agent_task_machine ROOM agent PCH FULL SRCS events.cpp restart_policy.cpp task_machine.cpp task_machine_stop.cpp
  DEPS base model LIBS drover_proto_client)
drover_test(NAME agent_task_machine PCH FULL SRCS restart_policy_test.cpp task_machine_pause_test.cpp task_machine_restart_test.cpp task_machine_test.cpp
  DEPS agent_task_machine)

drover_room(NAME agent_task ROOM agent PCH FULL
  SRCS env.cpp reserved_devices.cpp task_control.cpp task_end.cpp task_hooks.cpp task_recover.cpp
       prove.cpp task_runner.cpp task_scope.cpp task_spec.cpp
       start_environment.cpp start_turns.cpp task_stats.cpp hooks/notify.cpp
       hooks/api_socket_hook.cpp hooks/artifacts_hook.cpp hooks/devices_hook.cpp hooks/dispatch_payload_hook.cpp hooks/env_hook.cpp hooks/identity_hook.cpp
       hooks/isolation_hook.cpp hooks/logs_hook.cpp hooks/network_hook.cpp hooks/order.cpp hooks/resources_hook.cpp
       hooks/secrets_hook.cpp hooks/services_hook.cpp hooks/task_dir_hook.cpp hooks/task_sources.cpp hooks/templates_hook.cpp
       hooks/tokens_hook.cpp hooks/validate_hook.cpp hooks/volumes_hook.cpp
       hooks/connect_hook.cpp hooks/csi_plugin_hook.cpp hooks/device_health_hook.cpp shared_cores.cpp task_cores.cpp
  DEPS base cgroup template model oneshot ports
  SUBS agent_artifacts agent_csi agent_common agent_task_machine agent_store agent_allocdir agent_logs agent_services agent_templates agent_volumes)
target_include_directories(drover_agent_task PUBLIC ${CMAKE_SOURCE_DIR}/plugin-sdk/include)
drover_test(NAME agent_env PCH FULL SRCS env_test.cpp hooks/user_test.cpp start_turns_test.cpp task_hooks_test.cpp task_scope_test.cpp DEPS agent_task)

drover_fuzz(NAME task_env PCH FULL SRCS env_fuzz.cpp env.cpp DEPS model agent_template_watcher
  SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/task_env)
