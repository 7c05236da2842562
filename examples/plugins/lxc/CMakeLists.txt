# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 3.25)
project(drover_driver_lxc LANGUAGES CXX)

find_package(DroverPluginSDK REQUIRED)

add_executable(drover-driver-lxc
  container.cpp
  driver.cpp
)
target_link_libraries(drover-driver-lxc PRIVATE Drover::PluginSDK)
