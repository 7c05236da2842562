# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 4.4)
project(gvisor_driver LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

find_package(DroverPluginSDK REQUIRED)

add_executable(drover-driver-gvisor gvisor_driver.cpp)
target_link_libraries(drover-driver-gvisor PRIVATE Drover::PluginSDK)
