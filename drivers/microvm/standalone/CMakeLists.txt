# SPDX-License-Identifier: Apache-2.0
# Builds the microvm driver against an installed SDK, as a third party would. It needs only drivers/microvm.
cmake_minimum_required(VERSION 4.4)
project(drover-driver-microvm CXX)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
find_package(DroverPluginSDK REQUIRED COMPONENTS Images)
find_package(LibArchive REQUIRED)

cmake_path(GET CMAKE_CURRENT_SOURCE_DIR PARENT_PATH driver)
include(${driver}/guest/guest.cmake)
file(GLOB sources CONFIGURE_DEPENDS ${driver}/*.cpp)
list(FILTER sources EXCLUDE REGEX "_(test|fuzz)\\.cpp$")
add_executable(drover-driver-microvm ${sources})
target_include_directories(drover-driver-microvm PRIVATE ${driver}/../..)
target_link_libraries(drover-driver-microvm PRIVATE Drover::PluginSDK Drover::Images LibArchive::LibArchive)
microvm_embed_init(drover-driver-microvm)
