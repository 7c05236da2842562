# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 4.4)
project(sandbox_driver LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

find_package(DroverPluginSDK REQUIRED COMPONENTS Container)

add_executable(drover-driver-sandbox sandbox_driver.cpp)
target_link_libraries(drover-driver-sandbox PRIVATE Drover::Container)

add_executable(drover-driver-interpreter interpreter_driver.cpp)
target_link_libraries(drover-driver-interpreter PRIVATE Drover::Container)
