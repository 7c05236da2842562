# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    canaries.cpp
    capacity_wait.cpp
    drains.cpp
    older_clients.cpp
    service_replicas.cpp
    serving.cpp
    silent_services.cpp
    stop_budget.cpp
    surge.cpp
)
