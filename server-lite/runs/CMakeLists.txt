# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    alloc_failure.cpp
    attempts.cpp
    dependencies.cpp
    run_results.cpp
    run_slots.cpp
    runs.cpp
)
