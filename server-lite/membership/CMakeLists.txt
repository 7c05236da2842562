# SPDX-License-Identifier: Apache-2.0
drover_server_module(LIBS drover_proto_gossip
  SRCS
    autopilot.cpp
    gossip/pool.cpp
    gossip/pool_tick.cpp
    gossip_io/frame.cpp
    gossip_io/gossip.cpp
    gossip_io/joining.cpp
    gossip_io/keys.cpp
    gossip_io/stream.cpp
    known_servers.cpp
    leader_fault.cpp
    members.cpp
)
