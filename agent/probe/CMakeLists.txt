# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_probe ROOM agent PCH FULL DEPS base
  SRCS
    probe_process.cpp
    prober.cpp
    volume_probe.cpp
)

add_executable(drover-probe helper/gpu.cpp helper/main.cpp helper/users.cpp helper/volume.cpp
  ${PROJECT_SOURCE_DIR}/plugin-sdk/process/user_database.cpp)
target_include_directories(drover-probe PRIVATE ${PROJECT_SOURCE_DIR}/plugin-sdk/include)
target_link_libraries(drover-probe PRIVATE drover_flags drover_base Threads::Threads ${CMAKE_DL_LIBS})
drover_use_pch(drover-probe STD PRIVATE)
set_target_properties(drover-probe PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover)
install(TARGETS drover-probe RUNTIME DESTINATION libexec/drover)

drover_test(NAME agent_probe PCH FULL SRCS prober_test.cpp DEPS agent_probe)
if(TARGET agent_probe_test)
  add_dependencies(agent_probe_test drover-probe)
  target_compile_definitions(agent_probe_test PRIVATE DROVER_PROBE_PROGRAM="$<TARGET_FILE:drover-probe>")
endif()
