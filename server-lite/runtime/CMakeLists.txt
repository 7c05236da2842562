# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    parallel.cpp
    suspend_detector.cpp
    system_runtime.cpp
)
