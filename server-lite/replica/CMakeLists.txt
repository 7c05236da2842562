# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    await_index.cpp
    new_evals.cpp
    replica.cpp
)
