# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 3.25)
project(gvisor_driver LANGUAGES CXX)

find_package(DroverPluginSDK REQUIRED)

add_executable(drover-driver-gvisor gvisor_driver.cpp)
target_link_libraries(drover-driver-gvisor PRIVATE Drover::PluginSDK)
