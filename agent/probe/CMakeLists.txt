# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_probe ROOM agent PCH FULL DEPS base
  SRCS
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
