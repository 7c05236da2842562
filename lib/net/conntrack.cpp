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
constexpr uint32_t kFilterBySource = 1 << 0, kFilterByDestination = 1 << 1, kFilterByProtocol = 1 << 3,
                   kFilterByDestinationPort = 1 << 5;
// A dump locks every bucket of the table, so it costs as much as about this many flushes, which skip empty
// ones.
constexpr size_t kFlushesMax = 16;

// Selects the UDP flows to `ip` and `port` in one direction, or those from `ip` if `port` is 0.
struct FlowFilter {
    uint16_t direction;  // CTA_TUPLE_ORIG or CTA_TUPLE_REPLY
    Ip ip;
    uint16_t port;  // in network byte order

    uint16_t address_attribute() const {
        if (ip.v6()) return port == 0 ? CTA_IP_V6_SRC : CTA_IP_V6_DST;
        return port == 0 ? CTA_IP_V4_SRC : CTA_IP_V4_DST;
    }
    bool matches(std::string_view entry) const {
        if (find_attribute(entry, {direction, CTA_TUPLE_IP, address_attribute()}) != ip.bytes) return false;
        return port == 0 || find_attribute(entry, {direction, CTA_TUPLE_PROTO, CTA_PROTO_DST_PORT}) ==
                                std::string_view(reinterpret_cast<const char*>(&port), sizeof port);
    }
};

// Only local addresses count, so that flows to the same port of other hosts stay, such as DNS queries.
Result<std::vector<FlowFilter>> port_filters(const std::vector<PortMapping>& ports, bool v6) {
    std::vector<FlowFilter> filters;
    if (ports.empty()) return filters;
    DROVER_TRY(const auto local, local_addresses(v6));
    for (const auto& port : ports) {
        const auto only = Ip::parse(port.host_ip);
        for (const auto& ip : only ? std::vector<Ip>{*only} : local)
            for (const uint16_t direction : {CTA_TUPLE_ORIG, CTA_TUPLE_REPLY})
                if (ip.v6() == v6)
                    filters.push_back({direction, ip, htons(static_cast<uint16_t>(port.host_port))});
    }
    return filters;
}

// Has the kernel find and delete IPv4 flows. Kernels before 6.12 reject the incomplete tuple.
Status flush_flows(Netlink& netlink, const nfgenmsg& header, const FlowFilter& filter) {
    const uint32_t fields =
        filter.port == 0 ? kFilterBySource : kFilterByDestination | kFilterByDestinationPort;
    NetlinkRequest request(kConntrack | IPCTNL_MSG_CT_DELETE, 0, header);
    request.nest(CTA_FILTER, [&] {
        request.put_number(
            filter.direction == CTA_TUPLE_ORIG ? CTA_FILTER_ORIG_FLAGS : CTA_FILTER_REPLY_FLAGS,
            fields | kFilterByProtocol);
    });
    request.nest(filter.direction, [&] {
        request.nest(CTA_TUPLE_IP, [&] { request.put(filter.address_attribute(), filter.ip.bytes); });
        request.nest(CTA_TUPLE_PROTO, [&] {
            request.put_number<uint8_t>(CTA_PROTO_NUM, IPPROTO_UDP);
            if (filter.port != 0) request.put_number(CTA_PROTO_DST_PORT, filter.port);
        });
    });
    return netlink.call(request, "flush UDP flows");
}

Status delete_listed_flows(Netlink& netlink, const nfgenmsg& header, const std::vector<FlowFilter>& filters) {
    NetlinkRequest dump(kConntrack | IPCTNL_MSG_CT_GET, NLM_F_DUMP, header);
    // Kernels before 5.8 ignore the filter.
    dump.nest(CTA_FILTER, [&] { dump.put_number(CTA_FILTER_ORIG_FLAGS, kFilterByProtocol); });
    dump.nest(CTA_TUPLE_ORIG, [&] {
        dump.nest(CTA_TUPLE_PROTO, [&] { dump.put_number<uint8_t>(CTA_PROTO_NUM, IPPROTO_UDP); });
    });
    std::vector<std::pair<std::string, std::string>> flows;  // the tuple and the zone identify an entry
    DROVER_CHECK(netlink.call(dump, "list UDP flows", 0, [&](std::string_view entry) {
        entry.remove_prefix(sizeof header);
        const auto protocol = find_attribute(entry, {CTA_TUPLE_ORIG, CTA_TUPLE_PROTO, CTA_PROTO_NUM});
        if (protocol.starts_with(char{IPPROTO_UDP}) &&
            std::ranges::any_of(filters, [&](const FlowFilter& filter) { return filter.matches(entry); }))
            flows.emplace_back(find_attribute(entry, {CTA_TUPLE_ORIG}), find_attribute(entry, {CTA_ZONE}));
    }));
    for (const auto& [tuple, zone] : flows) {
        NetlinkRequest request(kConntrack | IPCTNL_MSG_CT_DELETE, 0, header);
        request.put(CTA_TUPLE_ORIG | NLA_F_NESTED, tuple);
        if (!zone.empty()) request.put(CTA_ZONE, zone);
        DROVER_CHECK(netlink.call(request, "delete a UDP flow", ENOENT));
    }
    return {};
}

}  // namespace

Status forget_udp_flows(const std::vector<PortMapping>& ports, const std::string& source, bool v6) {
    DROVER_TRY(auto filters, port_filters(ports, v6));
    if (const auto ip = Ip::parse(source)) filters.push_back({CTA_TUPLE_ORIG, *ip, 0});
    if (filters.empty()) return {};
    nfgenmsg header{};
    header.nfgen_family = v6 ? AF_INET6 : AF_INET;
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_NETFILTER));
    const auto flush = [&](const FlowFilter& filter) {
        return flush_flows(netlink, header, filter).has_value();
    };
    if (!v6 && filters.size() <= kFlushesMax && std::ranges::all_of(filters, flush)) return {};
    return delete_listed_flows(netlink, header, filters);
}

}  // namespace drover::net
