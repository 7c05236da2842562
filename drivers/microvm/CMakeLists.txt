# SPDX-License-Identifier: Apache-2.0
# This driver uses only what the SDK installs. standalone/ builds it outside the tree.
include(${CMAKE_CURRENT_SOURCE_DIR}/guest/guest.cmake)
drover_room(NAME drivers_microvm ROOM drivers LIBS Drover::PluginSDK Drover::Images PkgConfig::ARCHIVE
  SRCS
    config.cpp
    control.cpp
    disks.cpp
    driver.cpp
    file_sync.cpp
    firecracker.cpp
    guest_output.cpp
    initrd.cpp
    jail.cpp
    kernel.cpp
    launch.cpp
    probe.cpp
    qemu.cpp
    relay.cpp
    returned_files.cpp
    start.cpp
    system.cpp
    tap.cpp
)
microvm_embed_init(drover_drivers_microvm)
drover_plugin(NAME drover-driver-microvm ROOM drivers SRCS main.cpp LIBS drover_drivers_microvm)
drover_test(NAME microvm_driver SRCS microvm_test.cpp LIBS drover_drivers_microvm)
drover_fuzz(NAME microvm_guest_output LIBS Drover::PluginSDK
  SRCS
    guest_output.cpp
    guest_output_fuzz.cpp
    returned_files.cpp
    system.cpp
)
