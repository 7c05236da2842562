# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    accounting.cpp
    alloc_record.cpp
    canaries.cpp
    csi_plugins.cpp
    dependencies.cpp
    history.cpp
    job_health.cpp
    namespaces.cpp
    node_pools.cpp
    scores.cpp
    state.cpp
    state_store.cpp
    usage_report.cpp
    usage_series.cpp
)
