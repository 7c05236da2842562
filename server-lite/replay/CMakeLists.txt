# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    cluster.cpp
    csv.cpp
    fill.cpp
    history.cpp
    trace_files.cpp
)
