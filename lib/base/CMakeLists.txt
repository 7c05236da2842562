# SPDX-License-Identifier: Apache-2.0
drover_room(NAME base
  SRCS clock.cpp directory.cpp files.cpp glob.cpp host_port.cpp interfaces.cpp launch.cpp log.cpp process_end.cpp result.cpp rotating_file.cpp strings.cpp
       hidden_paths.cpp search_path.cpp subprocess.cpp thread_pool.cpp unicode.cpp uuid.cpp
  LIBS fmt::fmt)
drover_room(NAME base_regex ROOM base SRCS regex.cpp DEPS base LIBS re2)
drover_test(NAME base DEPS base
  SRCS backoff_test.cpp clock_test.cpp directory_test.cpp files_test.cpp glob_test.cpp host_port_test.cpp interfaces_test.cpp launch_test.cpp log_test.cpp process_end_test.cpp
       strings_test.cpp subprocess_test.cpp thread_pool_test.cpp)
drover_fuzz(NAME base_text SRCS text_fuzz.cpp DEPS base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/base_text)
