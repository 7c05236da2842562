# SPDX-License-Identifier: Apache-2.0
drover_room(NAME discovery ROOM api/discovery PCH FULL DEPS base proto model ports api LIBS drover_proto_consul
  SRCS
    catalog.cpp
    catalog_cache.cpp
    consul/api.cpp
    consul/view.cpp
    discovery.cpp
    dns/message.cpp
    dns/resolve.cpp
    dns/server.cpp
)
drover_test(NAME discovery PCH FULL DEPS discovery server-lite simulation LIBS resolv
  SRCS
    discovery_test.cpp
    dns/dns_test.cpp
    registered_test.cpp
)
drover_fuzz(NAME discovery_dns INPUT_KIB 64 PCH FULL SRCS dns/message_fuzz.cpp DEPS discovery)
