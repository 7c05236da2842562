# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    parallel.cpp
    simulated_runtime.cpp
    suspend_detector.cpp
    system_runtime.cpp
)
