# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    connection_limiter.cpp
    endpoints.cpp
    grpc_listener.cpp
    hold.cpp
    nomad_writes.cpp
    open_connections.cpp
    ordered_list.cpp
    page.cpp
    request_expiry.cpp
    rpc_router.cpp
    tcp_listener.cpp
    write_gate.cpp
)
