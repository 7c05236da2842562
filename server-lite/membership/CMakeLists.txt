# SPDX-License-Identifier: Apache-2.0
drover_server_module(LIBS drover_proto_gossip SRCS members.cpp known_servers.cpp autopilot.cpp gossip/pool_tick.cpp gossip/pool.cpp gossip_io/frame.cpp gossip_io/stream.cpp gossip_io/gossip.cpp gossip_io/keys.cpp gossip_io/joining.cpp)
