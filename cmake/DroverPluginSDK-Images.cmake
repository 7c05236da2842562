# SPDX-License-Identifier: Apache-2.0
# Drover::Images, for drover/image.h. OpenSSL and zlib come with Drover::PluginSDK.
include(${CMAKE_CURRENT_LIST_DIR}/DroverPluginSDKComponent.cmake)
drover_import_component(Images archive>libarchive-dev isal>libisal-dev)
