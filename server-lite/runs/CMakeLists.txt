# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    alloc_failure.cpp
    attempts.cpp
    awaited_job.cpp
    dependencies.cpp
    recorded_indexes.cpp
    run_results.cpp
    run_slots.cpp
    runs.cpp
)
