# SPDX-License-Identifier: Apache-2.0
drover_room(NAME adopt
  SRCS
    leftovers.cpp
    logs.cpp
    process.cpp
  DEPS base cgroup
  LIBS drover_proto_migrate)
drover_room(NAME adopt_executor ROOM adopt SRCS executor_task.cpp DEPS plugin-sdk SUBS adopt)

# Static, because one runs for each adopted task, and because it enters root file systems that jobs control.
add_executable(drover-adopt helper/enter.cpp helper/main.cpp helper/relay.cpp)
target_include_directories(drover-adopt PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/lib)
target_compile_options(drover-adopt PRIVATE ${DROVER_WARNINGS} -Os -fno-exceptions -fno-rtti)
target_link_options(drover-adopt PRIVATE -static -Wl,--gc-sections -Wl,--strip-all)
set_target_properties(drover-adopt PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover)
install(TARGETS drover-adopt RUNTIME DESTINATION libexec/drover)
