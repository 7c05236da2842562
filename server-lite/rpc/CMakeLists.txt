# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS page.cpp connection_counts.cpp grpc_listener.cpp servers.cpp tcp_listener.cpp door.cpp)
