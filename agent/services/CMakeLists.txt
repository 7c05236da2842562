# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_services ROOM agent PCH FULL DEPS base http model ports rpc SUBS agent_consul LIBS
  drover_plugin_proto drover_proto_client
  SRCS
    check_policy.cpp
    check_results.cpp
    check_runner.cpp
    consul_advertiser.cpp
    consul_catalog.cpp
    consul_logins.cpp
    consul_plan.cpp
    grpc_health.cpp
    mesh_service.cpp
    node_services.cpp
    registry.cpp
    resolved_service.cpp
    restart_watch.cpp
    script_run.cpp
    service_set.cpp
)
target_include_directories(drover_agent_services PUBLIC ${CMAKE_SOURCE_DIR}/plugin-sdk/include)
drover_test(NAME agent_services PCH FULL DEPS agent_services http_testing
  SRCS
    check_policy_test.cpp
    check_runner_test.cpp
    consul_catalog_test.cpp
    registry_test.cpp
    resolved_service_test.cpp
    restart_watch_test.cpp
    service_set_test.cpp
)
