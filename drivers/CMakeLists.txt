# SPDX-License-Identifier: Apache-2.0
# One plugin binary a folder; common/ is what drivers of processes share, bundle/ what those with containers do.
drover_room(NAME drivers_common ROOM drivers DEPS base cgroup plugin-sdk
  SRCS
    common/alloc_files.cpp
    common/alloc_paths.cpp
    common/check_command.cpp
    common/command_path.cpp
    common/isolation.cpp
    common/limits.cpp
    common/mount_flags.cpp
    common/mount_targets.cpp
    common/run_dir.cpp
    common/users.cpp
)
drover_room(NAME drivers_bundle ROOM drivers DEPS base cdi cgroup plugin-sdk SUBS drivers_common
  SRCS
    bundle/account_files.cpp
    bundle/apparmor.cpp
    bundle/bundle.cpp
    bundle/bundle_files.cpp
    bundle/capabilities.cpp
    bundle/cdi_edits.cpp
    bundle/container_driver.cpp
    bundle/etc_files.cpp
    bundle/root_files.cpp
    bundle/shared_roots.cpp
    bundle/root_guards.cpp
    bundle/runtime.cpp
    bundle/seccomp.cpp
    bundle/task_bundle.cpp
    bundle/task_files.cpp
    bundle/trial.cpp
    bundle/user_namespace.cpp
    bundle/work_dir.cpp
)
drover_room(NAME drivers_container ROOM drivers DEPS base cdi cgroup plugin-sdk SUBS base_containers drivers_bundle
  SRCS
    container/container_devices.cpp
    container/container_mounts.cpp
    container/container_network.cpp
    container/container_spec.cpp
    container/docker_config.cpp
    container/image_user.cpp
    container/permissions.cpp
)
drover_room(NAME sdk_container ROOM drivers SRCS bundle/sdk_container.cpp DEPS base plugin-sdk SUBS drivers_bundle)
add_subdirectory(cdi)
add_subdirectory(images)
include(${PROJECT_SOURCE_DIR}/plugin-sdk/components.cmake)
add_subdirectory(mock)
add_subdirectory(raw_exec)
add_subdirectory(exec)
add_subdirectory(docker)
add_subdirectory(oci)
add_subdirectory(java)
add_subdirectory(qemu)
add_subdirectory(microvm)

drover_test(NAME drivers LIBS drover_drivers_bundle
  SRCS
    common/alloc_files_test.cpp
    common/common_test.cpp
    common/isolation_test.cpp
    java/java_command.cpp
    java/java_command_test.cpp
    bundle/bundle_test.cpp
    bundle/id_map_test.cpp
    bundle/runtime_test.cpp
    bundle/shared_roots_test.cpp
    bundle/task_bundle_test.cpp
    bundle/task_files_test.cpp
    bundle/trial_test.cpp
    qemu/qemu_command.cpp
    qemu/qemu_command_test.cpp
    qemu/qemu_image.cpp
    qemu/qemu_image_test.cpp
    qemu/qemu_kvm.cpp
    qemu/qemu_kvm_test.cpp
)
