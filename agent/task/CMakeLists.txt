# SPDX-License-Identifier: Apache-2.0
# The pure machine apart from what performs it.
drover_room(NAME agent_task_machine ROOM agent PCH FULL DEPS base model LIBS drover_proto_client
  SRCS
    events.cpp
    restart_policy.cpp
    stop_request.cpp
    task_machine.cpp
    task_machine_retry.cpp
    task_machine_shutdown.cpp
    task_machine_stop.cpp
    task_machine_usage.cpp
    task_spec.cpp
)
drover_test(NAME agent_task_machine PCH FULL DEPS agent_task_machine
  SRCS
    restart_policy_test.cpp
    stop_request_test.cpp
    task_machine_pause_test.cpp
    task_machine_restart_test.cpp
    task_machine_retry_test.cpp
    task_machine_test.cpp
)

drover_room(NAME agent_task ROOM agent PCH FULL DEPS base cgroup fingerprint template model oneshot ports
  SUBS agent_artifacts
  agent_csi agent_common agent_task_machine agent_store agent_allocdir agent_logs agent_services agent_templates
  agent_devices agent_volumes LIBS drover_adopt drover_sdk_process
  SRCS
    driver_watch.cpp
    env.cpp
    hooks/adoption_hook.cpp
    hooks/api_socket_hook.cpp
    hooks/artifacts_hook.cpp
    hooks/connect_hook.cpp
    hooks/csi_plugin_hook.cpp
    hooks/device_claim_hook.cpp
    hooks/device_health_hook.cpp
    hooks/devices_hook.cpp
    hooks/dispatch_payload_hook.cpp
    hooks/env_hook.cpp
    hooks/gang_port_hook.cpp
    hooks/host_volumes_hook.cpp
    hooks/identity_hook.cpp
    hooks/init_hook.cpp
    hooks/init_setup.cpp
    hooks/isolation_hook.cpp
    hooks/log_output_hook.cpp
    hooks/logs_hook.cpp
    hooks/network_hook.cpp
    hooks/notify.cpp
    hooks/resources_hook.cpp
    hooks/secrets_hook.cpp
    hooks/services_hook.cpp
    hooks/task_dir_hook.cpp
    hooks/task_sources.cpp
    hooks/templates_hook.cpp
    hooks/tokens_hook.cpp
    hooks/usage_hook.cpp
    hooks/user_hook.cpp
    hooks/validate_hook.cpp
    hooks/volumes_hook.cpp
    leftover_store.cpp
    managed_task.cpp
    prefetch.cpp
    reserved_devices.cpp
    shared_cores.cpp
    shutdown_times.cpp
    sign_identity.cpp
    start_environment.cpp
    start_limiter.cpp
    start_progress.cpp
    task_cleanup.cpp
    task_context_builder.cpp
    task_cores.cpp
    task_destroyer.cpp
    task_hooks.cpp
    task_reaper.cpp
    task_recovery.cpp
    task_runner.cpp
    task_scope.cpp
    task_signaller.cpp
    task_starter.cpp
    task_stats.cpp
    user_lookup_monitor.cpp
)
target_include_directories(drover_agent_task PUBLIC ${CMAKE_SOURCE_DIR}/plugin-sdk/include)
drover_test(NAME agent_env PCH FULL DEPS agent_task
  SRCS
    env_test.cpp
    hooks/user_test.cpp
    start_limiter_test.cpp
    task_hooks_test.cpp
    task_scope_test.cpp
    user_lookup_monitor_test.cpp
)

drover_fuzz(NAME task_env PCH FULL DEPS model agent_template_watcher SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/task_env
  SRCS
    env.cpp
    env_fuzz.cpp
)
