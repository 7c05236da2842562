# SPDX-License-Identifier: Apache-2.0
# Drover::PluginSDK, from the library and the headers below drover_sdk_prefix. Needs drover_grpc, fmt and Threads.
# A plugin needs only glibc at run time, unless its target sets the property DROVER_SHARED_RUNTIME.
if(NOT TARGET Drover::PluginSDK)
  add_library(Drover::PluginSDK STATIC IMPORTED GLOBAL)
  set_target_properties(Drover::PluginSDK PROPERTIES
    IMPORTED_LOCATION ${drover_sdk_prefix}/lib/libdrover_plugin_sdk.a
    INTERFACE_INCLUDE_DIRECTORIES ${drover_sdk_prefix}/include
    INTERFACE_COMPILE_FEATURES cxx_std_20
    # The SDK's values are filled in by name, {.id = x}, and what is not named is empty: no mistake, as -Wextra thinks.
    INTERFACE_COMPILE_OPTIONS "$<$<COMPILE_LANG_AND_ID:CXX,GNU,Clang>:-Wno-missing-field-initializers>"
    INTERFACE_LINK_OPTIONS -Wl,--as-needed  # drops fmt's shared library, since the SDK contains its code
    INTERFACE_LINK_LIBRARIES
      "fmt::fmt;$<IF:$<BOOL:$<TARGET_PROPERTY:DROVER_SHARED_RUNTIME>>,drover_grpc,drover_grpc_static>;Threads::Threads")

  # The test host (drover/testing.h), for a plugin's own tests.
  add_library(Drover::PluginTesting STATIC IMPORTED GLOBAL)
  set_target_properties(Drover::PluginTesting PROPERTIES
    IMPORTED_LOCATION ${drover_sdk_prefix}/lib/libdrover_sdk_testing.a
    INTERFACE_LINK_LIBRARIES Drover::PluginSDK)
endif()
