# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    alloc_trace.cpp
    job_metrics.cpp
    server_metrics.cpp
    trace_sender.cpp
)
