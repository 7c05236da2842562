# SPDX-License-Identifier: Apache-2.0
# The LXC driver of docs/extending/container-driver.md:
#   cmake -S examples/plugins/lxc -B out -DCMAKE_PREFIX_PATH=<where the SDK is installed> && cmake --build out
cmake_minimum_required(VERSION 3.25)
project(drover_driver_lxc LANGUAGES CXX)
find_package(DroverPluginSDK 0.1 REQUIRED)

# The helper is static, because it also runs inside images, which can have any C library or none.
add_executable(lxc-helper helper.cpp)
target_compile_features(lxc-helper PRIVATE cxx_std_20)
target_link_options(lxc-helper PRIVATE -static -s -Wl,--gc-sections)

add_executable(drover-driver-lxc
  container.cpp
  driver.cpp
  host.cpp
)
target_link_libraries(drover-driver-lxc PRIVATE Drover::PluginSDK)

# The driver embeds the helper, so that operators install one file.
add_dependencies(drover-driver-lxc lxc-helper)
target_compile_definitions(drover-driver-lxc PRIVATE HELPER_FILE="$<TARGET_FILE:lxc-helper>")
set_source_files_properties(container.cpp PROPERTIES OBJECT_DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/lxc-helper)
