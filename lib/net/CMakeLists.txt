# SPDX-License-Identifier: Apache-2.0
drover_room(NAME net DEPS base crypto LIBS ${DROVER_LIBMNL} nlohmann_json::nlohmann_json
  SRCS
    admin_chain.cpp
    bridge.cpp
    conntrack.cpp
    firewall.cpp
    firewalld.cpp
    host_ports.cpp
    host_state.cpp
    ip.cpp
    iptables.cpp
    leases.cpp
    links.cpp
    netlink.cpp
    netns.cpp
    probe.cpp
    sysctls.cpp
    task_network.cpp
    tenants.cpp
)
drover_test(NAME net SRCS task_network_test.cpp tenants_test.cpp DEPS net)
drover_fuzz(NAME net_parse SRCS parse_fuzz.cpp DEPS net SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/net_parse)
