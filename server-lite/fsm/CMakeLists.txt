# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS proposals.cpp apply_scaling.cpp apply_deployments.cpp fsm.cpp apply_csi.cpp apply_namespaces.cpp apply_launches.cpp apply.cpp apply_login.cpp apply_access.cpp apply_variables.cpp apply_volumes.cpp apply_allocs.cpp snapshot.cpp state_writer.cpp apply_services.cpp apply_nodes.cpp)
