# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_services ROOM agent PCH FULL
  SRCS check_judge.cpp check_results.cpp check_runner.cpp consul_advert.cpp consul_catalogue.cpp consul_logins.cpp consul_plan.cpp
       grpc_health.cpp mesh_offer.cpp offer.cpp registry.cpp restart_watch.cpp script_run.cpp service_set.cpp services.cpp
  DEPS base http model ports rpc SUBS agent_consul LIBS drover_plugin_proto drover_proto_client)
target_include_directories(drover_agent_services PUBLIC ${CMAKE_SOURCE_DIR}/plugin-sdk/include)
drover_test(NAME agent_services PCH FULL SRCS check_judge_test.cpp check_runner_test.cpp consul_catalogue_test.cpp
       offer_test.cpp registry_test.cpp
       restart_watch_test.cpp service_set_test.cpp
  DEPS agent_services http_testing)
