# SPDX-License-Identifier: Apache-2.0
# Static in every preset, because it runs in any image.
add_executable(drover-init abandonment.cpp command.cpp main.cpp processes.cpp session.cpp sockets.cpp
  step_session.cpp)
target_include_directories(drover-init PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/lib)
target_compile_options(drover-init PRIVATE ${DROVER_WARNINGS} -Os -g1 -ffunction-sections -fdata-sections)
target_link_options(drover-init PRIVATE -static -Wl,--gc-sections -Wl,--strip-all -Wl,--build-id=none)
set_target_properties(drover-init PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover)
add_custom_command(TARGET drover-init POST_BUILD COMMAND chmod 755 $<TARGET_FILE:drover-init>)  # for any task's user
install(TARGETS drover-init RUNTIME DESTINATION libexec/drover)
