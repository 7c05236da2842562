# SPDX-License-Identifier: Apache-2.0
# What needs more than one room.
drover_python_test(NAME module_dependencies LABEL style SCRIPT ../tools/dependencies_test.py)
foreach(part support server golden conformance sim fuzz restart cluster e2e csi matrix gpu ui discovery telemetry interop compat
    frameworks host isolation lxc migrate portability released slurm smoke limits)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${part}/CMakeLists.txt)
    add_subdirectory(${part})
  endif()
endforeach()
add_subdirectory(launcher)
