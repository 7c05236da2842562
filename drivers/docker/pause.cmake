# SPDX-License-Identifier: Apache-2.0
# The pause program, in its own file so that tests/portability/arm64 can build it without the driver.
add_executable(drover-pause ${CMAKE_CURRENT_LIST_DIR}/pause.c)
target_compile_options(drover-pause PRIVATE ${DROVER_WARNINGS} -Os -ffreestanding -fno-stack-protector
  -fno-asynchronous-unwind-tables)
target_link_options(drover-pause PRIVATE -static -nostdlib -Wl,--strip-all -Wl,--build-id=none)
set_target_properties(drover-pause PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
