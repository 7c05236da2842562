# SPDX-License-Identifier: Apache-2.0
# Drover::Images, for drover/image.h. zlib comes with Drover::PluginSDK.
include(${CMAKE_CURRENT_LIST_DIR}/DroverPluginSDKComponent.cmake)
drover_import_component(Images archive>libarchive-dev isal>libisal-dev)
# The plugin must share libcurl's OpenSSL. Link options precede all libraries, so the SDK's static copy stays unused.
if(TARGET Drover::Images)
  set_target_properties(Drover::Images PROPERTIES
    INTERFACE_LINK_OPTIONS -Wl,--push-state,--no-as-needed,-Bdynamic,-lssl,-lcrypto,--pop-state)
endif()
