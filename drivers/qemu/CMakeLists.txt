# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-driver-qemu ROOM drivers
  SRCS main.cpp guest_exec.cpp qemu_command.cpp qemu_driver.cpp qemu_image.cpp qemu_kvm.cpp qmp.cpp
  DEPS base cgroup plugin-sdk LIBS drover_drivers_common)
drover_fuzz(NAME qemu_image SRCS qemu_image_fuzz.cpp qemu_image.cpp DEPS base LIBS drover_drivers_common
  SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/qemu_image)
