# SPDX-License-Identifier: Apache-2.0
# One plugin binary a folder; common/ is what drivers of processes share, oci/ what those with containers do.
drover_room(NAME drivers_common ROOM drivers DEPS base cgroup plugin-sdk
  SRCS
    common/alloc_files.cpp
    common/check_command.cpp
    common/command_path.cpp
    common/limits.cpp
    common/run_dir.cpp
    common/users.cpp
)
drover_room(NAME drivers_oci ROOM drivers DEPS base cdi cgroup plugin-sdk SUBS drivers_common
  SRCS
    oci/bundle.cpp
    oci/bundle_files.cpp
    oci/capabilities.cpp
    oci/cdi_edits.cpp
    oci/container_driver.cpp
    oci/etc_files.cpp
    oci/root_files.cpp
    oci/root_guards.cpp
    oci/runtime.cpp
    oci/seccomp.cpp
    oci/task_bundle.cpp
    oci/task_files.cpp
)
drover_room(NAME drivers_container ROOM drivers DEPS base cdi cgroup plugin-sdk SUBS drivers_oci
  SRCS
    container/container_devices.cpp
    container/container_mounts.cpp
    container/container_network.cpp
    container/container_spec.cpp
    container/docker_config.cpp
)
add_subdirectory(images)
add_subdirectory(mock)
add_subdirectory(raw_exec)
add_subdirectory(exec)
add_subdirectory(docker)
add_subdirectory(oci/plugin)
add_subdirectory(java)
add_subdirectory(qemu)

drover_test(NAME drivers LIBS drover_drivers_oci
  SRCS
    common/alloc_files_test.cpp
    common/common_test.cpp
    java/java_command.cpp
    java/java_command_test.cpp
    oci/bundle_test.cpp
    oci/task_bundle_test.cpp
    oci/task_files_test.cpp
    qemu/qemu_command.cpp
    qemu/qemu_command_test.cpp
    qemu/qemu_image.cpp
    qemu/qemu_image_test.cpp
    qemu/qemu_kvm.cpp
    qemu/qemu_kvm_test.cpp
)
