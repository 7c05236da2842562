# SPDX-License-Identifier: Apache-2.0
drover_room(NAME base LIBS drover_fmt
  SRCS
    clock.cpp
    contain.cpp
    directory.cpp
    disk_usage.cpp
    distribution.cpp
    files.cpp
    glob.cpp
    hidden_paths.cpp
    host_port.cpp
    interfaces.cpp
    ip_address.cpp
    isolation_rules.cpp
    json.cpp
    json_shape.cpp
    launch.cpp
    log.cpp
    number_list.cpp
    process_exit.cpp
    result.cpp
    rotating_file.cpp
    search_path.cpp
    strings.cpp
    subprocess.cpp
    systemd.cpp
    thread_pool.cpp
    unicode.cpp
    uuid.cpp
    volume_access.cpp
)
# A separate object file, so that plugins that read no JSON do not link the parser.
set_source_files_properties(json.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
drover_room(NAME base_containers ROOM base SRCS container_options.cpp image_ref.cpp DEPS base)
drover_fuzz(NAME image_ref DEPS base SRCS image_ref.cpp image_ref_fuzz.cpp)
drover_room(NAME base_regex ROOM base SRCS regex.cpp DEPS base LIBS re2)
drover_test(NAME base DEPS base
  SRCS
    backoff_test.cpp
    byte_semaphore_test.cpp
    clock_test.cpp
    contain_test.cpp
    directory_test.cpp
    disk_usage_test.cpp
    distribution_test.cpp
    files_test.cpp
    glob_test.cpp
    host_port_test.cpp
    interfaces_test.cpp
    ip_address_test.cpp
    json_shape_test.cpp
    json_test.cpp
    launch_test.cpp
    log_test.cpp
    process_exit_test.cpp
    strings_test.cpp
    subprocess_test.cpp
    sys/decimal_test.cpp
    thread_pool_test.cpp
)
drover_fuzz(NAME base_text SRCS text_fuzz.cpp DEPS base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/base_text)
