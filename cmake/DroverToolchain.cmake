# SPDX-License-Identifier: Apache-2.0
# Flags, linker, ccache, third-party packages: everything that is the same for every room.
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and scanning disables unity builds
set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_FLAGS_DEV "-O0 -g1")
set(CMAKE_C_FLAGS_DEV "-O0 -g1")
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -g1")
set(CMAKE_C_FLAGS_RELEASE "-O2 -g1")
if(PROJECT_IS_TOP_LEVEL)
  if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "Dev or Release" FORCE)
  endif()
else()
  # Another project gets the plugin SDK, and builds no more of drover than it links.
  set_property(DIRECTORY PROPERTY EXCLUDE_FROM_ALL ON)
  set(CMAKE_FIND_PACKAGE_TARGETS_GLOBAL ON)
endif()
set(DROVER_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize takes them")
option(DROVER_FUZZ "Build the libFuzzer targets" OFF)

find_program(DROVER_CCACHE ccache)
if(DROVER_CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${PROJECT_SOURCE_DIR}/cmake/ccache-launcher ${PROJECT_SOURCE_DIR})
  set(CMAKE_C_COMPILER_LAUNCHER ${CMAKE_CXX_COMPILER_LAUNCHER})
endif()
if(DROVER_REUSE_FROM)  # set by the asan-changed preset
  list(PREPEND CMAKE_CXX_COMPILER_LAUNCHER ${PROJECT_SOURCE_DIR}/cmake/reuse-launcher ${DROVER_REUSE_FROM})
endif()
find_program(DROVER_MOLD mold)
if(DROVER_MOLD AND CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  add_link_options(-fuse-ld=mold)
endif()

# Servers of both architectures must compute the same state. By default, arm64 has an unsigned char and fuses
# floating-point operations.
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
  add_compile_options(-fsigned-char -ffp-contract=off)
endif()

# What every C++ target of ours is compiled with. Generated code takes drover_flags_generated instead.
add_library(drover_flags_generated INTERFACE)
target_include_directories(drover_flags_generated INTERFACE
  ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/lib ${PROJECT_SOURCE_DIR}/app)
target_compile_definitions(drover_flags_generated INTERFACE
  BOOST_ASIO_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED BOOST_BEAST_SEPARATE_COMPILATION)
# Paths in binaries begin at the source directory: the same ones whoever builds.
target_compile_options(drover_flags_generated INTERFACE -fno-omit-frame-pointer -ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
# jemalloc frees faster when it is told the size. g++ tells it unasked.
target_compile_options(drover_flags_generated INTERFACE $<$<COMPILE_LANGUAGE:CXX>:-fsized-deallocation>)
if(DROVER_SANITIZE)
  target_compile_options(drover_flags_generated INTERFACE -fsanitize=${DROVER_SANITIZE} -fno-sanitize-recover=undefined)
  target_link_options(drover_flags_generated INTERFACE -fsanitize=${DROVER_SANITIZE})
  # Relocations would be a fifth of each position-independent test binary.
  target_link_options(drover_flags_generated INTERFACE $<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:-no-pie>)
  target_compile_definitions(drover_flags_generated INTERFACE DROVER_SANITIZED)
endif()
# What the tests of a sanitizer's preset find in their environment.
set(DROVER_SANITIZER_ENVIRONMENT "")
if(DROVER_SANITIZE STREQUAL "address,undefined" AND NOT DROVER_FUZZ AND CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  # The most frequent checks compile faster as traps. A failure is reported as SIGILL, with a stack trace.
  target_compile_options(drover_flags_generated INTERFACE -fsanitize-trap=null,alignment,pointer-overflow)
  set(DROVER_SANITIZER_ENVIRONMENT ASAN_OPTIONS=handle_sigill=1)
elseif(DROVER_SANITIZE MATCHES thread)
  set(DROVER_SANITIZER_ENVIRONMENT
      "TSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/tsan.supp ignore_interceptors_accesses=1")
endif()
if(DROVER_SANITIZE MATCHES address)
  # LLVM 16 guesses the bounds of a loaded library's thread-local storage, such as that of libcurl's GnuTLS, and the leak
  # check crashes on a wrong guess. It still finds those blocks, as allocations of the dynamic linker.
  list(APPEND DROVER_SANITIZER_ENVIRONMENT LSAN_OPTIONS=intercept_tls_get_addr=0)
endif()
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  # Nothing here is a module; where modules are on, clang-tidy reads every header twice.
  target_compile_options(drover_flags_generated INTERFACE "$<$<COMPILE_LANGUAGE:CXX>:SHELL:-Xclang -fno-cxx-modules>")
endif()
if(DROVER_FUZZ)
  target_compile_options(drover_flags_generated INTERFACE -fsanitize=fuzzer-no-link)
endif()
include(DroverWarnings)
add_library(drover_flags INTERFACE)
target_link_libraries(drover_flags INTERFACE drover_flags_generated)
target_compile_options(drover_flags INTERFACE ${DROVER_WARNINGS})
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  target_compile_options(drover_flags INTERFACE -fpch-instantiate-templates -Wno-unused-command-line-argument)
else()
  # g++ takes a precompiled header only with the very same definitions; else it reads the header, which is no mistake.
  set(CMAKE_PCH_WARN_INVALID OFF)
endif()

include(DroverNeeds)
drover_missing(missing ${DROVER_PLUGIN_NEEDS} protoc>protobuf-compiler grpc_cpp_plugin>protobuf-compiler-grpc
  nlohmann/json.hpp>nlohmann-json3-dev boost/version.hpp>libboost-dev absl/base/config.h>libabsl-dev)
if(missing)
  message(FATAL_ERROR "drover: packages are missing here: apt-get install ${missing}\n"
    "(tools/setup installs all that building drover takes)")
endif()
find_package(Threads REQUIRED)
find_package(fmt REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(PkgConfig REQUIRED)
include(DroverVersions)
drover_check_cxx_library(problem)
if(problem)
  message(FATAL_ERROR "drover: ${problem}")
endif()
find_program(DROVER_PROTOC protoc REQUIRED)
find_program(DROVER_GRPC_PLUGIN grpc_cpp_plugin REQUIRED)
include(DroverGrpc)
if(PROJECT_IS_TOP_LEVEL)
  pkg_check_modules(SQLITE3 REQUIRED IMPORTED_TARGET sqlite3)
  pkg_check_modules(HWLOC REQUIRED IMPORTED_TARGET hwloc)
  find_library(DROVER_LIBRE2 re2 REQUIRED)  # pkg-config is very slow to resolve its Abseil dependencies
  pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl)
  pkg_check_modules(XML REQUIRED IMPORTED_TARGET libxml-2.0)
  pkg_check_modules(YAML REQUIRED IMPORTED_TARGET yaml-0.1)
  pkg_check_modules(ARCHIVE REQUIRED IMPORTED_TARGET libarchive)
  pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
  find_library(DROVER_LIBCGROUP cgroup REQUIRED)
  find_library(DROVER_LIBMNL mnl REQUIRED)
  find_library(DROVER_LIBCJOSE cjose REQUIRED)
  find_package(GTest REQUIRED)
endif()
