# SPDX-License-Identifier: Apache-2.0
# Drover::CDI, for drover/cdi.h.
include(${CMAKE_CURRENT_LIST_DIR}/DroverPluginSDKComponent.cmake)
drover_import_component(CDI yaml>libyaml-dev)
