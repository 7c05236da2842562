# SPDX-License-Identifier: Apache-2.0
drover_room(NAME simulation ROOM simulator PCH SERVER DEPS base proto model ports server-lite
  SRCS
    machine.cpp
    servers.cpp
)
drover_room(NAME replay ROOM simulator PCH SERVER LIBS drover_server_broker
  SRCS
    replay/cluster.cpp
    replay/csv.cpp
    replay/fill.cpp
    replay/history.cpp
    replay/job_trace.cpp
    replay/trace_files.cpp
)
drover_fuzz(NAME trace_files PCH FULL SRCS replay/trace_files_fuzz.cpp DEPS replay SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/trace_files)
