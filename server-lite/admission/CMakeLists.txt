# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    enforce.cpp
    input.cpp
    memory_rules.cpp
    namespace_rules.cpp
    partitions.cpp
    rules.cpp
    run_settings.cpp
)
