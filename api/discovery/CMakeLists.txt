# SPDX-License-Identifier: Apache-2.0
drover_room(NAME discovery ROOM api/discovery PCH FULL
  SRCS catalogue.cpp discovery.cpp follower.cpp consul/api.cpp consul/view.cpp dns/message.cpp dns/resolve.cpp dns/server.cpp
  DEPS base proto model ports api
  LIBS drover_proto_consul)
drover_test(NAME discovery PCH FULL SRCS discovery_test.cpp registered_test.cpp dns/dns_test.cpp DEPS discovery server-lite simulation LIBS resolv)
drover_fuzz(NAME discovery_dns PCH FULL SRCS dns/message_fuzz.cpp DEPS discovery)
