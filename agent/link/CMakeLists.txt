# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_link ROOM agent PCH FULL DEPS base model ports rpc LIBS drover_grpc
  SRCS
    known_servers.cpp
    node_credentials.cpp
    remote_cluster.cpp
    server_link.cpp
)
drover_test(NAME agent_link PCH FULL DEPS agent_link
  SRCS
    remote_cluster_test.cpp
    server_link_test.cpp
)
