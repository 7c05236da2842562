# SPDX-License-Identifier: Apache-2.0
# One static program without the C++ runtime, built the same way in every preset: a sanitizer would not fit into it, and
# its size is a promise (docs/reference/performance.md).
set(sources main.cpp run.cpp launch.cpp adopt.cpp loop.cpp process.cpp tree.cpp record.cpp failpoint.cpp wrappers.cpp
  init.cpp init_exec.cpp)
set(includes ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/lib)
set(flags -Os -g1 -fno-exceptions -fno-rtti -fno-asynchronous-unwind-tables -fno-threadsafe-statics -ffunction-sections
  -fdata-sections -fno-stack-protector -U_FORTIFY_SOURCE)
add_executable(drover-shim ${sources})
target_include_directories(drover-shim PRIVATE ${includes})
target_compile_options(drover-shim PRIVATE ${DROVER_WARNINGS} ${flags})
target_link_options(drover-shim PRIVATE -static -Wl,--gc-sections -Wl,--strip-all -Wl,--build-id=none)
set_target_properties(drover-shim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/libexec/drover)
install(TARGETS drover-shim RUNTIME DESTINATION libexec/drover)

# Linked with musl: before main, glibc asks the processor for all its features,
# each question an exit to the hypervisor of a virtual machine, which cost more than all else in the start of a shim.
# Only functions whose types are the same in both (the headers stay glibc's); what musl lacks does not link.
set(musl ${CMAKE_SYSROOT}/usr/lib/${CMAKE_SYSTEM_PROCESSOR}-linux-musl)
set(musl_libraries -nostdlib ${musl}/crt1.o ${musl}/crti.o ${musl}/libc.a gcc ${musl}/crtn.o)
if(NOT EXISTS ${musl}/libc.a)
  message(STATUS "shim: ${musl}/libc.a not found (package musl-dev); using static glibc, which starts more slowly")
  return()
endif()
# A user's build falls back to glibc if the system's headers need a symbol that musl lacks. A developer's build fails.
if(NOT DROVER_WERROR)
  if(NOT DEFINED DROVER_SHIM_LINKS_WITH_MUSL)
    list(TRANSFORM sources PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
    try_compile(DROVER_SHIM_LINKS_WITH_MUSL SOURCES ${sources}
      CMAKE_FLAGS "-DINCLUDE_DIRECTORIES=${includes}" -DCMAKE_UNITY_BUILD=ON
      COMPILE_DEFINITIONS ${flags} LINK_OPTIONS -static -Wl,--gc-sections LINK_LIBRARIES ${musl_libraries})
  endif()
  if(NOT DROVER_SHIM_LINKS_WITH_MUSL)
    message(STATUS "shim: linking with musl failed; using static glibc, which starts more slowly")
    return()
  endif()
endif()
target_link_libraries(drover-shim PRIVATE ${musl_libraries})
