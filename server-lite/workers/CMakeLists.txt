# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    leader_link.cpp
    make_plan.cpp
    worker_pool.cpp
)
