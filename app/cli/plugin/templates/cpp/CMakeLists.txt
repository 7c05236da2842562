# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 4.4)
project(drover-@KIND@-@NAME@ LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
find_package(DroverPluginSDK 0.3 REQUIRED)

file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_executable(${PROJECT_NAME} ${sources})
target_link_libraries(${PROJECT_NAME} PRIVATE Drover::PluginSDK)

# The file to publish, and its checksum. It keeps the symbol table, which crash reports use.
add_custom_target(release
  COMMAND ${CMAKE_COMMAND} -E make_directory dist
  COMMAND ${CMAKE_STRIP} --strip-debug -o dist/${PROJECT_NAME} $<TARGET_FILE:${PROJECT_NAME}>
  COMMAND ${CMAKE_COMMAND} -E chdir dist sha256sum ${PROJECT_NAME} > dist/${PROJECT_NAME}.sha256
  COMMAND ${CMAKE_COMMAND} -E cat dist/${PROJECT_NAME}.sha256
  VERBATIM)

find_program(DROVER drover)
if(DROVER)
  enable_testing()
  add_test(NAME plugin_check COMMAND ${DROVER} plugin check -config ${CMAKE_SOURCE_DIR}/check.hcl
           $<TARGET_FILE:${PROJECT_NAME}>)
else()
  message(WARNING "drover is not in PATH, so there is no test. Set -DDROVER=<path>.")
endif()
