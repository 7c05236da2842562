# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_csi ROOM agent PCH FULL DEPS base proto model ports rpc SUBS agent_common LIBS drover_grpc
  drover_proto_client
  SRCS
    call.cpp
    csi.cpp
    mounts.cpp
    plugins.cpp
    relay.cpp
)
