# SPDX-License-Identifier: Apache-2.0
# Static and without exceptions, in every preset: its memory is a promise (docs/reference/performance.md).
add_executable(drover-logd main.cpp common.cpp keeper.cpp output.cpp stream.cpp worker.cpp)
target_include_directories(drover-logd PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/lib)
target_compile_options(drover-logd PRIVATE ${DROVER_WARNINGS} -Os -g1
  -fno-exceptions -fno-rtti -fno-asynchronous-unwind-tables -fno-threadsafe-statics -ffunction-sections
  -fdata-sections -fno-stack-protector)
target_link_options(drover-logd PRIVATE -static -Wl,--gc-sections -Wl,--strip-all -Wl,--build-id=none)
set_target_properties(drover-logd PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover)
install(TARGETS drover-logd RUNTIME DESTINATION libexec/drover)
