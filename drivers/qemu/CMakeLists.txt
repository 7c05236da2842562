# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-driver-qemu ROOM drivers DEPS base cgroup plugin-sdk LIBS drover_drivers_common
  SRCS
    guest_exec.cpp
    main.cpp
    qemu_command.cpp
    qemu_driver.cpp
    qemu_image.cpp
    qemu_kvm.cpp
    qmp.cpp
)
drover_fuzz(NAME qemu_image DEPS base LIBS drover_drivers_common SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/qemu_image
  SRCS
    qemu_image.cpp
    qemu_image_fuzz.cpp
)
