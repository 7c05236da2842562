# SPDX-License-Identifier: Apache-2.0
# Plugins as their authors would build them, outside of drover's tree:
#   cmake -S examples/plugins -B out -DCMAKE_PREFIX_PATH=<where drover is installed> && cmake --build out
cmake_minimum_required(VERSION 4.4)
project(example_plugins LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
find_package(DroverPluginSDK 0.1 REQUIRED)

add_executable(drover-driver-script script_driver.cpp)
target_link_libraries(drover-driver-script PRIVATE Drover::PluginSDK)

add_executable(drover-driver-queue queue_driver.cpp)
target_link_libraries(drover-driver-queue PRIVATE Drover::PluginSDK)

add_executable(drover-device-ring ring_device.cpp)
target_link_libraries(drover-device-ring PRIVATE Drover::PluginSDK)

add_executable(drover-device-slots slots_device.cpp)
target_link_libraries(drover-device-slots PRIVATE Drover::PluginSDK)
