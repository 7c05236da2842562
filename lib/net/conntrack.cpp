// SPDX-License-Identifier: Apache-2.0
#include "net/conntrack.h"

#include <arpa/inet.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include <algorithm>

#include "base/interfaces.h"
#include "net/ip.h"
#include "net/netlink.h"

namespace drover::net {
namespace {

constexpr uint16_t kConntrack = NFNL_SUBSYS_CTNETLINK << 8;
constexpr uint32_t kFilterByProtocol = 1 << 3;  // part of the kernel's ABI, but not of its headers

struct Flow {
    std::string tuple, zone;  // netlink attributes that identify the entry
    std::string destination;
};

Result<std::vector<Flow>> find_udp_flows(Netlink& netlink, const nfgenmsg& header,
                                         const std::vector<PortMapping>& ports) {
    NetlinkRequest request(kConntrack | IPCTNL_MSG_CT_GET, NLM_F_DUMP, header);
    // Kernels before 5.8 ignore the filter.
    request.nest(CTA_FILTER, [&] { request.put_number(CTA_FILTER_ORIG_FLAGS, kFilterByProtocol); });
    request.nest(CTA_TUPLE_ORIG, [&] {
        request.nest(CTA_TUPLE_PROTO, [&] { request.put_number<uint8_t>(CTA_PROTO_NUM, IPPROTO_UDP); });
    });
    const uint16_t address_type = header.nfgen_family == AF_INET ? CTA_IP_V4_DST : CTA_IP_V6_DST;
    std::vector<Flow> flows;
    const auto collect = [&](std::string_view entry) {
        entry.remove_prefix(sizeof header);
        const auto tuple = find_attribute(entry, {CTA_TUPLE_ORIG});
        const auto protocol = find_attribute(tuple, {CTA_TUPLE_PROTO, CTA_PROTO_NUM});
        const auto port = find_attribute(tuple, {CTA_TUPLE_PROTO, CTA_PROTO_DST_PORT});
        const Ip ip{std::string(find_attribute(tuple, {CTA_TUPLE_IP, address_type}))};
        if (!protocol.starts_with(char{IPPROTO_UDP}) || port.size() != 2 || ip.bytes.empty()) return;
        const int number = static_cast<uint8_t>(port[0]) << 8 | static_cast<uint8_t>(port[1]);
        const auto matches = [&](const PortMapping& mapping) {
            return mapping.host_port == number && (mapping.host_ip.empty() || mapping.host_ip == ip.text());
        };
        if (std::ranges::any_of(ports, matches))
            flows.push_back({std::string(tuple), std::string(find_attribute(entry, {CTA_ZONE})), ip.text()});
    };
    DROVER_CHECK(netlink.call(request, "list UDP flows", 0, collect));
    return flows;
}

}  // namespace

Status forget_udp_flows(const std::vector<PortMapping>& ports, bool v6) {
    if (ports.empty()) return {};
    nfgenmsg header{};
    header.nfgen_family = v6 ? AF_INET6 : AF_INET;
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_NETFILTER));
    DROVER_TRY(const auto flows, find_udp_flows(netlink, header, ports));
    if (flows.empty()) return {};
    DROVER_TRY(const auto local, interface_addresses());
    for (const auto& flow : flows) {
        // Keep flows to the same port of other hosts, such as DNS queries.
        if (!flow.destination.starts_with("127.") &&
            std::ranges::count(local, flow.destination, &InterfaceAddress::ip) == 0)
            continue;
        NetlinkRequest request(kConntrack | IPCTNL_MSG_CT_DELETE, 0, header);
        request.put(CTA_TUPLE_ORIG | NLA_F_NESTED, flow.tuple);
        if (!flow.zone.empty()) request.put(CTA_ZONE, flow.zone);
        DROVER_CHECK(netlink.call(request, "delete a UDP flow", ENOENT));
    }
    return {};
}

}  // namespace drover::net
