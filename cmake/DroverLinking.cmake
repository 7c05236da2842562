# SPDX-License-Identifier: Apache-2.0
# Links fmt and RE2 statically, because their sonames differ between distributions, and supplies the functions that
# glibc 2.34 lacks (tools/packaging/README.md).

# For programs with a static C++ runtime. The symbols are hidden, so that the host's libraries still use glibc's.
add_library(drover_glibc_compat STATIC EXCLUDE_FROM_ALL ${CMAKE_CURRENT_LIST_DIR}/glibc_compat.c)
set_target_properties(drover_glibc_compat PROPERTIES C_VISIBILITY_PRESET hidden POSITION_INDEPENDENT_CODE ON)
target_compile_options(drover_glibc_compat PRIVATE ${DROVER_WARNINGS} -g0)

# Sanitized programs are not shipped, and --as-needed would drop libraries whose functions a sanitizer intercepts.
if(DROVER_SANITIZE)
  add_library(drover_fmt ALIAS fmt::fmt)
  return()
endif()
add_link_options(-Wl,--as-needed)

# fmt::fmt provides the headers. The linker drops its shared library, unless a program uses <fmt/os.h>.
add_library(drover_fmt STATIC EXCLUDE_FROM_ALL ${CMAKE_CURRENT_LIST_DIR}/fmt_impl.cpp)
target_link_libraries(drover_fmt PUBLIC fmt::fmt PRIVATE drover_flags_generated)
target_compile_options(drover_fmt PRIVATE -O2)

# gRPC's libraries include a static RE2 and the parts of Abseil that it needs.
if(PROJECT_IS_TOP_LEVEL)
  add_library(re2 ALIAS drover_grpc)
endif()
