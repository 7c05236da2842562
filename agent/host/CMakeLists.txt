# SPDX-License-Identifier: Apache-2.0
# What has no other room in it, apart: the handshake, records, the search for plugins, the start of a process.
drover_room(NAME agent_launch ROOM agent PCH STD DEPS base crypto LIBS drover_grpc nlohmann_json::nlohmann_json
  SRCS
    crash_policy.cpp
    crash_report.cpp
    discover.cpp
    handshake.cpp
    installed_plugins.cpp
    plugin_log.cpp
    record.cpp
    spawn.cpp
)
drover_test(NAME agent_launch DEPS agent_launch
  SRCS
    crash_policy_test.cpp
    discover_test.cpp
    handshake_test.cpp
    installed_plugins_test.cpp
    plugin_log_test.cpp
    record_test.cpp
    spawn_test.cpp
)
drover_fuzz(NAME handshake SRCS handshake_fuzz.cpp DEPS agent_launch)
drover_fuzz(NAME plugin_log SRCS plugin_log_fuzz.cpp DEPS agent_launch)

drover_room(NAME agent_host ROOM agent PCH FULL SUBS agent_launch DEPS base proto model hcl cgroup ports rpc LIBS
  drover_cgroup_services drover_sdk_wire drover_plugin_proto nlohmann_json::nlohmann_json
  SRCS
    config_check.cpp
    config_decode.cpp
    config_schema.cpp
    config_template.cpp
    device.cpp
    device_client.cpp
    device_inventory.cpp
    dial.cpp
    driver_client.cpp
    exec_stream.cpp
    guarded_driver.cpp
    image_client.cpp
    install_plan.cpp
    install_probe.cpp
    install_trial.cpp
    list_tasks.cpp
    msgpack.cpp
    plugin_claims.cpp
    plugin_host.cpp
    plugin_process.cpp
    plugin_rpc.cpp
    plugin_rpc_decode.cpp
    plugin_rpc_device.cpp
    plugin_setup.cpp
    plugin_spec.cpp
    plugin_status.cpp
    plugin_supervisor.cpp
    recover_queue.cpp
    supervisor_device.cpp
    supervisor_launch.cpp
)
drover_test(NAME agent_host PCH FULL TIMEOUT 600 DEPS agent_host
  SRCS
    config_schema_test.cpp
    device_inventory_test.cpp
    foreign_plugin_test.cpp
    host_crash_test.cpp
    host_device_test.cpp
    host_failures_test.cpp
    host_replace_test.cpp
    host_test.cpp
    plugin_process_test.cpp
    plugin_rpc_test.cpp
    recover_queue_test.cpp
)
add_dependencies(agent_host_test drover-driver-mock drover-device-mock)
drover_fuzz(NAME config_schema PCH FULL SRCS config_schema_fuzz.cpp DEPS agent_host)
drover_test(NAME agent_install PCH FULL TIMEOUT 600 DEPS agent_host SRCS install_test.cpp)
add_dependencies(agent_install_test drover-driver-mock drover-device-mock)
