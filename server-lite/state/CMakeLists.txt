# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS job_health.cpp scores.cpp canaries.cpp namespaces.cpp history.cpp state_store.cpp alloc_record.cpp state.cpp csi_plugins.cpp)
