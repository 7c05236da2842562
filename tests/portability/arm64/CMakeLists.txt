# SPDX-License-Identifier: Apache-2.0
# Cross-compiles the programs that need no third-party library. Used by ../arm64_test.py.
# They use little of the C++ library, so that of Debian's cross compiler will do.
cmake_minimum_required(VERSION 4.4)
cmake_path(SET checkout NORMALIZE ${CMAKE_CURRENT_SOURCE_DIR}/../../..)
set(CMAKE_TOOLCHAIN_FILE ${checkout}/cmake/clang.cmake)
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_C_COMPILER_TARGET aarch64-linux-gnu)
set(CMAKE_CXX_COMPILER_TARGET aarch64-linux-gnu)
project(drover_arm64 LANGUAGES C CXX)

set(PROJECT_SOURCE_DIR ${checkout})
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_UNITY_BUILD ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)
set(DROVER_WERROR ON)
include(${checkout}/cmake/DroverWarnings.cmake)
include(${checkout}/drivers/docker/pause.cmake)
add_subdirectory(${checkout}/plugin-sdk/shim shim)
add_subdirectory(${checkout}/agent/logd logd)
