# SPDX-License-Identifier: Apache-2.0
# Processes that outlive the plugin. The shim's binary is carried inside this library (.incbin), so that a plugin brings
# it along under any host.
drover_room(NAME sdk_process ROOM plugin-sdk DEPS base cgroup LIBS drover_grpc Threads::Threads
  SRCS
    crash_handler.cpp
    exec_process.cpp
    exec_spawn.cpp
    memory_dir.cpp
    process_host.cpp
    process_task.cpp
    process_watch.cpp
    resolv_conf.cpp
    shim_client.cpp
    signal_all.cpp
    signals.cpp
    spec_writer.cpp
    task_dir.cpp
    usage.cpp
    user_database.cpp
    users.cpp
)
target_include_directories(drover_sdk_process PUBLIC ${PROJECT_SOURCE_DIR}/plugin-sdk/include)
set(shim_file ${PROJECT_BINARY_DIR}/libexec/drover/drover-shim)
set_source_files_properties(shim_client.cpp PROPERTIES
  OBJECT_DEPENDS ${shim_file} COMPILE_DEFINITIONS DROVER_SHIM_FILE="${shim_file}")
add_dependencies(drover_sdk_process drover-shim)
drover_test(NAME sdk_process DEPS sdk_process cgroup base
  SRCS
    exec_process_test.cpp
    process_recover_test.cpp
    process_refused_test.cpp
    process_task_test.cpp
    spec_writer_test.cpp
    users_test.cpp
)
drover_test(NAME process_crash LABEL restart TIMEOUT 400 SRCS process_crash_test.cpp DEPS sdk_process cgroup base)
drover_fuzz(NAME shim_frame SRCS shim_frame_fuzz.cpp DEPS base SEEDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz_seeds)
