# SPDX-License-Identifier: Apache-2.0
# One static program without the C++ runtime, built the same way in every preset: a sanitizer would not fit into it, and
# its size is a promise (docs/reference/performance.md).
# Linked with musl: before main, glibc asks the processor for all its features,
# each question an exit to the hypervisor of a virtual machine, which cost more than all else in the start of a shim.
# Only functions whose types are the same in both (the headers stay glibc's); what musl lacks does not link.
string(REPLACE "-gnu" "-musl" musl_arch "${CMAKE_LIBRARY_ARCHITECTURE}")
set(musl /usr/lib/${musl_arch})
if(NOT EXISTS ${musl}/libc.a)
  message(FATAL_ERROR "shim: ${musl}/libc.a not found: install musl-dev (tools/setup does)")
endif()
add_executable(drover-shim main.cpp run.cpp launch.cpp adopt.cpp loop.cpp process.cpp tree.cpp record.cpp failpoint.cpp)
target_include_directories(drover-shim PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/lib)
target_compile_options(drover-shim PRIVATE -Wall -Wextra -Wconversion -Wno-sign-conversion -Werror -Os -g1
  -fno-exceptions -fno-rtti -fno-asynchronous-unwind-tables -fno-threadsafe-statics -ffunction-sections
  -fdata-sections -fno-stack-protector)
target_link_options(drover-shim PRIVATE -static -nostdlib -Wl,--gc-sections -Wl,--strip-all -Wl,--build-id=none)
target_link_libraries(drover-shim PRIVATE ${musl}/crt1.o ${musl}/crti.o ${musl}/libc.a ${musl}/crtn.o)
set_target_properties(drover-shim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/libexec/drover)
install(TARGETS drover-shim RUNTIME DESTINATION libexec/drover)
