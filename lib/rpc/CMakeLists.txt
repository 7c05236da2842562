# SPDX-License-Identifier: Apache-2.0
drover_room(NAME rpc PCH FULL DEPS base model ports proto tls LIBS drover_grpc
  SRCS
    certificate_watch.cpp
    cluster_tls.cpp
    grpc_channel.cpp
    server_channel.cpp
)
