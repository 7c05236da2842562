# SPDX-License-Identifier: Apache-2.0
# Drover::Container, for drover/container.h.
include(${CMAKE_CURRENT_LIST_DIR}/DroverPluginSDKComponent.cmake)
drover_import_component(Container yaml>libyaml-dev)
