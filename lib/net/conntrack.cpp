// SPDX-License-Identifier: Apache-2.0
#include "net/conntrack.h"

#include <arpa/inet.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include <algorithm>

#include "net/links.h"
#include "net/netlink.h"

namespace drover::net {
namespace {

constexpr uint16_t kConntrack = NFNL_SUBSYS_CTNETLINK << 8;
// Part of the kernel's ABI, but not of its headers.
constexpr uint32_t kFilterByDestination = 1 << 1, kFilterByProtocol = 1 << 3,
                   kFilterByDestinationPort = 1 << 5;
// A dump locks every bucket of the table, so it costs as much as about this many flushes, which skip empty
// ones.
constexpr size_t kFlushesMax = 16;

// Has the kernel find and delete IPv4 flows. Returns false if a dump is needed instead: kernels before 6.12
// reject the incomplete tuple.
bool flush_udp_flows(Netlink& netlink, const nfgenmsg& header, const std::vector<PortMapping>& ports,
                     const std::vector<Ip>& local) {
    std::vector<std::pair<Ip, uint16_t>> targets;
    for (const auto& port : ports) {
        const auto only = Ip::parse(port.host_ip);
        for (const auto& ip : only ? std::vector<Ip>{*only} : local)
            if (!ip.v6()) targets.emplace_back(ip, htons(static_cast<uint16_t>(port.host_port)));
    }
    if (targets.size() > kFlushesMax) return false;
    for (const auto& target : targets) {
        NetlinkRequest request(kConntrack | IPCTNL_MSG_CT_DELETE, 0, header);
        request.nest(CTA_FILTER, [&] {
            request.put_number(CTA_FILTER_ORIG_FLAGS,
                               kFilterByDestination | kFilterByProtocol | kFilterByDestinationPort);
        });
        request.nest(CTA_TUPLE_ORIG, [&] {
            request.nest(CTA_TUPLE_IP, [&] { request.put(CTA_IP_V4_DST, target.first.bytes); });
            request.nest(CTA_TUPLE_PROTO, [&] {
                request.put_number<uint8_t>(CTA_PROTO_NUM, IPPROTO_UDP);
                request.put_number(CTA_PROTO_DST_PORT, target.second);
            });
        });
        if (!netlink.call(request, "flush UDP flows")) return false;
    }
    return true;
}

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
    DROVER_TRY(const auto local, local_addresses(v6));
    if (!v6 && flush_udp_flows(netlink, header, ports, local)) return {};
    DROVER_TRY(const auto flows, find_udp_flows(netlink, header, ports));
    for (const auto& flow : flows) {
        // Keep flows to the same port of other hosts, such as DNS queries.
        if (!flow.destination.starts_with("127.") &&
            std::ranges::count(local, flow.destination, &Ip::text) == 0)
            continue;
        NetlinkRequest request(kConntrack | IPCTNL_MSG_CT_DELETE, 0, header);
        request.put(CTA_TUPLE_ORIG | NLA_F_NESTED, flow.tuple);
        if (!flow.zone.empty()) request.put(CTA_ZONE, flow.zone);
        DROVER_CHECK(netlink.call(request, "delete a UDP flow", ENOENT));
    }
    return {};
}

}  // namespace drover::net
