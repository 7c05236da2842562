# SPDX-License-Identifier: Apache-2.0
# The SDK's optional components, whose code is shared with the bundled drivers. drivers/CMakeLists.txt includes this file.
if(NOT TARGET Drover::PluginSDK)
  add_library(Drover::PluginSDK ALIAS drover_plugin-sdk)
endif()

# Defines Drover::NAME in this tree, and installs it as one archive of `target` and the remaining arguments: the
# libraries that it needs beyond the SDK itself.
function(drover_sdk_component name target)
  add_library(Drover::${name} ALIAS ${target})
  if(DROVER_SANITIZE)
    return()
  endif()
  string(TOLOWER ${name} lower)
  set(bundle ${PROJECT_BINARY_DIR}/lib/libdrover_plugin_sdk_${lower}.a)
  set(script_file ${PROJECT_BINARY_DIR}/plugin_sdk_${lower}.ar)
  set(script "CREATE ${bundle}\n")
  foreach(part ${target} ${ARGN})
    string(APPEND script "ADDLIB $<TARGET_FILE:${part}>\n")
  endforeach()
  file(GENERATE OUTPUT ${script_file} CONTENT "${script}SAVE\nEND\n")
  add_custom_command(OUTPUT ${bundle} DEPENDS ${target} ${ARGN}
    COMMAND ${CMAKE_COMMAND} -E rm -f ${bundle}
    COMMAND ${CMAKE_AR} -M < ${script_file} VERBATIM)
  add_custom_target(drover_sdk_${lower}_bundle DEPENDS ${bundle})
  add_dependencies(drover_sdk_bundle drover_sdk_${lower}_bundle)
  install(FILES ${bundle} DESTINATION lib COMPONENT plugin-sdk)
  install(FILES ${PROJECT_SOURCE_DIR}/cmake/DroverPluginSDK-${name}.cmake DESTINATION lib/cmake/DroverPluginSDK
    COMPONENT plugin-sdk)
endfunction()

drover_sdk_component(CDI drover_drivers_cdi drover_cdi)
drover_sdk_component(Container drover_sdk_container drover_drivers_bundle drover_drivers_common drover_cdi)
drover_sdk_component(Images drover_sdk_images drover_drivers_images drover_drivers_registry drover_drivers_common
  drover_base_containers drover_http drover_tls drover_crypto drover_beast drover_asio)
install(FILES ${PROJECT_SOURCE_DIR}/cmake/DroverPluginSDKComponent.cmake DESTINATION lib/cmake/DroverPluginSDK
  COMPONENT plugin-sdk)
