# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_devices ROOM agent PCH FULL DEPS base model proto SUBS agent_host agent_store LIBS drover_proto_client
  SRCS
    accelerator_monitor.cpp
    device_assignments.cpp
    device_claims.cpp
    device_lookup.cpp
    device_manager.cpp
    node_check.cpp
)
target_include_directories(drover_agent_devices PUBLIC ${CMAKE_SOURCE_DIR}/plugin-sdk/include)
drover_test(NAME agent_devices PCH FULL DEPS agent_devices
  SRCS
    device_claims_test.cpp
    device_manager_test.cpp
)
