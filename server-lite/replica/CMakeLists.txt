# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    new_evals.cpp
    replica.cpp
)
