# SPDX-License-Identifier: Apache-2.0
# sdk_wire: values, schemas and their wire forms, for both ends of the protocol. plugin-sdk: what a plugin links.
drover_room(NAME sdk_wire ROOM plugin-sdk DEPS base LIBS drover_plugin_proto
  SRCS
    values/call.cpp
    values/config.cpp
    values/types.cpp
    wire/account_wire.cpp
    wire/device_wire.cpp
    wire/driver_wire.cpp
    wire/hclspec_wire.cpp
    wire/lenient_parse.cpp
    wire/msgpack.cpp
    wire/stats_wire.cpp
    wire/status_wire.cpp
    wire/text_wire.cpp
)
target_include_directories(drover_sdk_wire PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)

drover_room(NAME plugin-sdk DEPS base SUBS sdk_wire sdk_process
  SRCS
    process/init_client.cpp
    process/process_driver.cpp
    process/remote_driver.cpp
    process/remote_lifecycle.cpp
    process/remote_logs.cpp
    process/remote_polling.cpp
    process/remote_task.cpp
    process/root_guard.cpp
    process/runtime_driver.cpp
    process/sandbox_files.cpp
    process/task_index.cpp
    process/timers.cpp
    server/device_service.cpp
    server/driver_service.cpp
    server/exec_call.cpp
    server/goplugin_services.cpp
    server/handshake.cpp
    server/sample_rounds.cpp
    server/serve.cpp
    server/stdout_claim.cpp
    server/streams.cpp
    server/unary_call.cpp
    server/work_lane.cpp
    values/driver.cpp
)

if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/process/CMakeLists.txt)
  add_subdirectory(process)
endif()

# The conformance kit: a small host for tests of any plugin, and the table of checks.
drover_room(NAME sdk_testing ROOM plugin-sdk DEPS base cgroup SUBS plugin-sdk
  SRCS
    testing/bench.cpp
    testing/checks_cgroup.cpp
    testing/checks_claims.cpp
    testing/checks_device.cpp
    testing/checks_device_model.cpp
    testing/checks_driver.cpp
    testing/checks_filesystem.cpp
    testing/checks_isolation.cpp
    testing/checks_launch.cpp
    testing/checks_network.cpp
    testing/checks_outside.cpp
    testing/checks_process.cpp
    testing/checks_recovery.cpp
    testing/checks_safety.cpp
    testing/checks_signals.cpp
    testing/checks_task.cpp
    testing/credentials.cpp
    testing/device_calls.cpp
    testing/device_groups.cpp
    testing/exec_session.cpp
    testing/exit_status.cpp
    testing/host_process.cpp
    testing/isolation_rules.cpp
    testing/isolation_targets.cpp
    testing/observation.cpp
    testing/outside.cpp
    testing/patience.cpp
    testing/plugin_process.cpp
    testing/probe_files.cpp
    testing/probe_placement.cpp
    testing/probe_report.cpp
    testing/probe_run.cpp
    testing/rpc.cpp
    testing/sample_task.cpp
    testing/streams.cpp
    testing/suite.cpp
    testing/test_host.cpp
    testing/usage.cpp
)
add_subdirectory(testing/probe)
set(probe_file ${PROJECT_BINARY_DIR}/plugin-sdk/drover-check-probe)
set_source_files_properties(testing/probe_files.cpp PROPERTIES
  OBJECT_DEPENDS ${probe_file} COMPILE_DEFINITIONS DROVER_CHECK_PROBE_FILE="${probe_file}")
add_dependencies(drover_sdk_testing drover-check-probe)

drover_test(NAME sdk_wire DEPS sdk_wire
  SRCS
    values/config_test.cpp
    wire/device_wire_test.cpp
    wire/driver_wire_test.cpp
    wire/lenient_parse_test.cpp
    wire/msgpack_test.cpp
)
drover_test(NAME sdk_process_driver DEPS plugin-sdk cgroup base
  SRCS
    process/process_driver_test.cpp
    process/remote_driver_test.cpp
    process/remote_task_test.cpp
    process/root_guard_test.cpp
    process/runtime_driver_test.cpp
)
drover_test(NAME sdk_server DEPS plugin-sdk
  SRCS
    server/device_service_test.cpp
    server/handshake_test.cpp
    server/plugin_services_test.cpp
    server/sample_rounds_test.cpp
    server/work_lane_test.cpp
)
drover_test(NAME sdk_testing DEPS sdk_testing
  SRCS
    testing/isolation_rules_test.cpp
    testing/probe_placement_test.cpp
    testing/probe_report_test.cpp
)
drover_fuzz(NAME sdk_msgpack SRCS wire/msgpack_fuzz.cpp DEPS sdk_wire)
drover_fuzz(NAME sdk_lenient_parse INPUT_KIB 4096 SRCS wire/lenient_parse_fuzz.cpp DEPS sdk_wire)
drover_fuzz(NAME sdk_probe_report SRCS testing/probe_report_fuzz.cpp DEPS sdk_testing)
drover_fuzz(NAME sdk_hclspec SRCS wire/hclspec_fuzz.cpp DEPS sdk_wire)

# For authors: one archive of all that a plugin links, its headers, and find_package(DroverPluginSDK).
set(parts drover_plugin-sdk drover_sdk_wire drover_sdk_process drover_cgroup drover_base drover_plugin_proto drover_fmt
  drover_glibc_compat)
set(bundle ${PROJECT_BINARY_DIR}/lib/libdrover_plugin_sdk.a)
set(script "CREATE ${bundle}\n")
foreach(part ${parts})
  string(APPEND script "ADDLIB $<TARGET_FILE:${part}>\n")
endforeach()
file(GENERATE OUTPUT ${PROJECT_BINARY_DIR}/plugin_sdk.ar CONTENT "${script}SAVE\nEND\n")
add_custom_command(OUTPUT ${bundle} DEPENDS ${parts}
  COMMAND ${CMAKE_COMMAND} -E rm -f ${bundle}
  COMMAND ${CMAKE_AR} -M < ${PROJECT_BINARY_DIR}/plugin_sdk.ar VERBATIM)
set_target_properties(drover_sdk_testing PROPERTIES ARCHIVE_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
if(DROVER_SANITIZE)
  return()
endif()
if(NOT PROJECT_IS_TOP_LEVEL)
  # As installed, but for the place: the library is made when something links it, the headers are here at once.
  add_custom_target(drover_sdk_bundle DEPENDS ${bundle})
  file(GLOB headers include/drover/*.h)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${headers})
  set(drover_sdk_prefix ${PROJECT_BINARY_DIR})
  execute_process(COMMAND ${CMAKE_COMMAND} -DDROVER_SOURCE=${PROJECT_SOURCE_DIR}
    -DCMAKE_INSTALL_PREFIX=${drover_sdk_prefix} -P ${PROJECT_SOURCE_DIR}/cmake/install_sdk_headers.cmake
    OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)
  include(DroverPluginSDKTarget)
  add_dependencies(Drover::PluginSDK drover_sdk_bundle)
  add_dependencies(Drover::PluginTesting drover_sdk_testing)
  return()
endif()
add_custom_target(drover_sdk_bundle ALL DEPENDS ${bundle} drover_sdk_testing)
install(FILES ${bundle} $<TARGET_FILE:drover_sdk_testing> DESTINATION lib COMPONENT plugin-sdk)
install(CODE "set(DROVER_SOURCE \"${PROJECT_SOURCE_DIR}\")" COMPONENT plugin-sdk)
install(SCRIPT ${PROJECT_SOURCE_DIR}/cmake/install_sdk_headers.cmake COMPONENT plugin-sdk)
include(CMakePackageConfigHelpers)
write_basic_package_version_file(${PROJECT_BINARY_DIR}/DroverPluginSDKConfigVersion.cmake COMPATIBILITY SameMajorVersion)
install(FILES ${PROJECT_SOURCE_DIR}/cmake/DroverPluginSDKConfig.cmake ${PROJECT_SOURCE_DIR}/cmake/DroverGrpc.cmake
  ${PROJECT_SOURCE_DIR}/cmake/DroverNeeds.cmake ${PROJECT_SOURCE_DIR}/cmake/DroverPluginSDKTarget.cmake
  ${PROJECT_BINARY_DIR}/DroverPluginSDKConfigVersion.cmake DESTINATION lib/cmake/DroverPluginSDK COMPONENT plugin-sdk)
include(DroverSdkPackage)
