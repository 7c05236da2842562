# SPDX-License-Identifier: Apache-2.0
# Built like the shim, static and without the C++ runtime, so that it runs in any image. sdk_testing embeds it.
add_executable(drover-check-probe facts.cpp main.cpp output.cpp steps.cpp)
foreach(property INCLUDE_DIRECTORIES COMPILE_OPTIONS LINK_OPTIONS LINK_LIBRARIES)
  get_target_property(value drover-shim ${property})
  if(value)
    set_target_properties(drover-check-probe PROPERTIES ${property} "${value}")
  endif()
endforeach()
set_target_properties(drover-check-probe PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/plugin-sdk)
