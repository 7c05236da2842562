// SPDX-License-Identifier: Apache-2.0
#include "net/links.h"

#include <fcntl.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>
#include <net/if.h>

#include <algorithm>
#include <cstring>

#include "base/files.h"
#include "base/interfaces.h"
#include "base/strings.h"
#include "net/netlink.h"
#include "net/netns.h"
#include "net/sysctls.h"

namespace drover::net {
namespace {

constexpr uint16_t kCreate = NLM_F_CREATE | NLM_F_EXCL;

std::string generated_mac(const Ip& ipv4) {
    return std::string(kMacPrefix) + ipv4.bytes;
}

Result<uint32_t> link_index(const std::string& name) {
    const uint32_t index = ::if_nametoindex(name.c_str());
    if (index == 0) return Error::from_errno("find the interface " + name);
    return index;
}

// For settings that only avoid delays or traffic. They are missing if the kernel has no IPv6.
void tune(std::string_view family, const std::string& link, std::string_view setting, const char* value) {
    static_cast<void>(set_sysctl(fmt::format("{}/conf/{}/{}", family, link, setting), value));
}

Status bring_up(Netlink& netlink, const std::string& name, bool hairpin = false) {
    ifinfomsg header{};
    header.ifi_flags = header.ifi_change = IFF_UP;
    NetlinkRequest request(RTM_NEWLINK, 0, header);
    request.put_string(IFLA_IFNAME, name);
    if (hairpin)
        request.nest(IFLA_LINKINFO, [&] {
            request.nest(IFLA_INFO_SLAVE_DATA, [&] { request.put_number<uint8_t>(IFLA_BRPORT_MODE, 1); });
        });
    return netlink.call(request, "bring up " + name);
}

// Returns false if there was nothing to change.
Result<bool> change_address(Netlink& netlink, uint16_t type, uint32_t link, const LinkAddress& address) {
    const auto& [ip, subnet] = address;
    const bool add = type == RTM_NEWADDR;
    ifaddrmsg header{};
    header.ifa_family = ip.family();
    header.ifa_prefixlen = subnet.prefix;
    header.ifa_flags = ip.v6() ? IFA_F_NODAD : 0;
    header.ifa_index = link;
    NetlinkRequest request(type, add ? kCreate : 0, header);
    request.put(IFA_LOCAL, ip.bytes);
    request.put(IFA_ADDRESS, ip.bytes);
    if (!ip.v6()) request.put(IFA_BROADCAST, subnet.last().bytes);
    const auto done =
        netlink.call(request, fmt::format("{} the address {}", add ? "add" : "remove", ip.text()));
    if (!done && done.error().system_errno() != (add ? EEXIST : EADDRNOTAVAIL)) return done.error();
    return done.has_value();
}

Status add_default_route(Netlink& netlink, uint32_t link, const Ip& gateway) {
    rtmsg header{};
    header.rtm_family = gateway.family();
    header.rtm_table = RT_TABLE_MAIN;
    header.rtm_protocol = RTPROT_BOOT;
    header.rtm_type = RTN_UNICAST;
    NetlinkRequest request(RTM_NEWROUTE, kCreate, header);
    request.put(RTA_GATEWAY, gateway.bytes);
    request.put_number(RTA_OIF, link);
    return netlink.call(request, "add a default route via " + gateway.text(), EEXIST);
}

uint32_t number_at(std::string_view attributes, std::initializer_list<uint16_t> path) {
    const auto bytes = find_attribute(attributes, path);
    uint32_t number = 0;
    if (bytes.size() == sizeof number) std::memcpy(&number, bytes.data(), sizeof number);
    return number;
}

struct LinkState {
    uint32_t index = 0;
    uint32_t master = 0;  // the index of its bridge, or 0
    bool is_bridge = false;
    bool up = false;
    bool hairpin = false;
};

Result<LinkState> inspect_link(Netlink& netlink, const std::string& name) {
    NetlinkRequest request(RTM_GETLINK, 0, ifinfomsg{});
    request.put_string(IFLA_IFNAME, name);
    LinkState out;
    const auto parse = [&](std::string_view reply) {
        ifinfomsg header{};
        std::memcpy(&header, reply.data(), sizeof header);
        reply.remove_prefix(sizeof header);
        out.index = static_cast<uint32_t>(header.ifi_index);
        out.master = number_at(reply, {IFLA_MASTER});
        out.is_bridge = find_attribute(reply, {IFLA_LINKINFO, IFLA_INFO_KIND}).starts_with("bridge");
        out.up = (header.ifi_flags & IFF_UP) != 0;
        out.hairpin =
            find_attribute(reply, {IFLA_LINKINFO, IFLA_INFO_SLAVE_DATA, IFLA_BRPORT_MODE}) == "\x01";
    };
    DROVER_CHECK(netlink.call(request, "inspect " + name, 0, parse));
    return out;
}

Result<LinkState> inspect_bridge(Netlink& netlink, const std::string& name) {
    DROVER_TRY(const auto link, inspect_link(netlink, name));
    if (link.is_bridge) return link;
    return make_error(Code::FailedPrecondition, "the interface {} is not a bridge; configure another name",
                      name);
}

struct EnsuredBridge {
    uint32_t index = 0;
    bool changed = false;
};

// `subnets` has an IPv4 subnet, then optionally an IPv6 subnet.
Result<EnsuredBridge> ensure_bridge(Netlink& netlink, const std::string& name,
                                    const std::vector<Subnet>& subnets) {
    NetlinkRequest request(RTM_NEWLINK, kCreate, ifinfomsg{});
    request.put_string(IFLA_IFNAME, name);
    // Without a MAC address of its own, a bridge changes it as ports come and go.
    request.put(IFLA_ADDRESS, generated_mac(subnets.front().gateway()));
    request.nest(IFLA_LINKINFO, [&] { request.put_string(IFLA_INFO_KIND, "bridge"); });
    DROVER_CHECK(netlink.call(request, "create the bridge", EEXIST));
    DROVER_TRY(const auto link, inspect_bridge(netlink, name));
    DROVER_CHECK(enable_forwarding(name, subnets.back().network.v6()));
    tune("ipv6", name, "accept_dad", "0");
    bool changed = !link.up;
    for (const auto& subnet : subnets) {
        DROVER_TRY(const bool added,
                   change_address(netlink, RTM_NEWADDR, link.index, {subnet.gateway(), subnet}));
        changed = changed || added;
        if (!added || !link.up || !subnet.network.v6()) continue;
        // Forwarded packets need a link-local address for neighbour discovery. If that was removed too, the
        // kernel generates a new one only when the link comes up.
        const auto local = Subnet::parse("fe80::/64").value_or(Subnet());
        DROVER_CHECK(change_address(netlink, RTM_NEWADDR, link.index, {local.gateway(), local}));
    }
    if (!link.up) DROVER_CHECK(bring_up(netlink, name));
    return EnsuredBridge{link.index, changed};
}

// Returns false if there was nothing to change.
Result<bool> reconnect_veth(Netlink& netlink, const std::string& name, uint32_t bridge, bool hairpin) {
    DROVER_TRY(const auto link, inspect_link(netlink, name));
    if (link.master == bridge && link.up && (link.hairpin || !hairpin)) return false;
    NetlinkRequest request(RTM_NEWLINK, 0, ifinfomsg{});
    request.put_string(IFLA_IFNAME, name);
    request.put_number(IFLA_MASTER, bridge);
    DROVER_CHECK(netlink.call(request, "attach " + name));
    // A second request, because the kernel applies a port's settings before it changes the master.
    DROVER_CHECK(bring_up(netlink, name, hairpin));
    return true;
}

Result<uint32_t> route_mtu(Netlink& netlink, const Ip& destination) {
    rtmsg header{};
    header.rtm_family = destination.family();
    header.rtm_dst_len = static_cast<uint8_t>(destination.bytes.size() * 8);
    NetlinkRequest route(RTM_GETROUTE, 0, header);
    route.put(RTA_DST, destination.bytes);
    uint32_t mtu = 0;
    ifinfomsg interface {};
    DROVER_CHECK(netlink.call(route, "find the uplink", 0, [&](std::string_view reply) {
        reply.remove_prefix(sizeof header);
        mtu = number_at(reply, {RTA_METRICS, RTAX_MTU});
        interface.ifi_index = static_cast<int>(number_at(reply, {RTA_OIF}));
    }));
    if (mtu != 0) return mtu;
    NetlinkRequest link(RTM_GETLINK, 0, interface);
    DROVER_CHECK(netlink.call(link, "inspect the uplink", 0, [&](std::string_view reply) {
        mtu = number_at(reply.substr(sizeof interface), {IFLA_MTU});
    }));
    return mtu;
}

// Runs inside the namespace.
Status configure_interface(const Veth& veth) {
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    DROVER_TRY(const auto index, link_index(kInterface));
    // The bridge would flood IPv6 autoconfiguration packets to every other endpoint.
    tune("ipv6", kInterface, "disable_ipv6", veth.addresses.back().ip.v6() ? "0" : "1");
    tune("ipv6", kInterface, "accept_dad", "0");
    tune("ipv6", kInterface, "accept_ra", "0");
    DROVER_CHECK(bring_up(netlink, "lo"));
    DROVER_CHECK(bring_up(netlink, kInterface));
    for (const auto& address : veth.addresses) {
        DROVER_CHECK(change_address(netlink, RTM_NEWADDR, index, address));
        DROVER_CHECK(add_default_route(netlink, index, address.subnet.gateway()));
    }
    return {};
}

}  // namespace

Status create_host_links(const Veth& veth) {
    const UniqueFd netns(::open(veth.netns.c_str(), O_RDONLY | O_CLOEXEC));
    if (!netns) return Error::from_errno("open " + veth.netns);
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    std::vector<Subnet> subnets;
    std::ranges::transform(veth.addresses, std::back_inserter(subnets), &LinkAddress::subnet);
    DROVER_TRY(const auto bridge, ensure_bridge(netlink, veth.bridge, subnets));
    NetlinkRequest request(RTM_NEWLINK, kCreate, ifinfomsg{});
    // By default the kernel allocates a queue per CPU, and then waits for RCU to drop all but one.
    const auto describe = [&](const std::string& name) {
        request.put_string(IFLA_IFNAME, name);
        request.put_number(IFLA_MTU, veth.mtu);
        request.put_number<uint32_t>(IFLA_NUM_TX_QUEUES, 1);
        request.put_number<uint32_t>(IFLA_NUM_RX_QUEUES, 1);
    };
    const auto describe_peer = [&] {
        request.put_header(ifinfomsg{});
        describe(kInterface);
        request.put(IFLA_ADDRESS, veth.mac.empty() ? generated_mac(veth.addresses.front().ip) : veth.mac);
        request.put_number(IFLA_NET_NS_FD, netns.get());
    };
    describe(veth.name);
    request.put_number(IFLA_MASTER, bridge.index);
    request.nest(IFLA_LINKINFO, [&] {
        request.put_string(IFLA_INFO_KIND, "veth");
        request.nest(IFLA_INFO_DATA, [&] { request.nest(VETH_INFO_PEER, describe_peer); });
    });
    auto created = netlink.call(request, "create a veth pair");
    if (!created && created.error().system_errno() == EXFULL)
        return Error(Code::ResourceExhausted, "the bridge has reached the kernel's limit of 1023 ports");
    DROVER_CHECK(created);
    tune("ipv6", veth.name, "disable_ipv6", "1");
    return bring_up(netlink, veth.name, veth.hairpin);
}

Status create_veth(const Veth& veth) {
    DROVER_CHECK(create_host_links(veth));
    return run_in_netns(veth.netns, [&] { return configure_interface(veth); });
}

Result<std::vector<std::string>> repair_links(const Bridge& bridge, const std::vector<std::string>& veths) {
    std::vector<Subnet> subnets;
    for (const auto& text : {bridge.subnet, bridge.subnet_ipv6})
        if (const auto subnet = Subnet::parse(text)) subnets.push_back(*subnet);
    if (subnets.empty())
        return make_error(Code::InvalidArgument, "expected a subnet, found {:?}", bridge.subnet);
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    DROVER_TRY(const auto ensured, ensure_bridge(netlink, bridge.name, subnets));
    std::vector<std::string> changed;
    if (ensured.changed) changed.push_back(bridge.name);
    for (const auto& name : veths) {
        const auto reconnected = reconnect_veth(netlink, name, ensured.index, bridge.hairpin);
        // A veth pair can disappear with its namespace at any time.
        if (!reconnected && link_exists(name)) return reconnected.error();
        if (reconnected.value_or(false)) changed.push_back(name);
    }
    return changed;
}

Status delete_link(const std::string& name) {
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    NetlinkRequest request(RTM_DELLINK, 0, ifinfomsg{});
    request.put_string(IFLA_IFNAME, name);
    return netlink.call(request, "delete " + name, ENODEV);
}

// Other errors, such as running out of descriptors, must not make a live endpoint look dead.
bool link_exists(const std::string& name) {
    return ::if_nametoindex(name.c_str()) != 0 || errno != ENODEV;
}

Result<std::vector<Ip>> local_addresses(bool v6) {
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    ifaddrmsg header{};
    header.ifa_family = v6 ? AF_INET6 : AF_INET;
    NetlinkRequest request(RTM_GETADDR, NLM_F_DUMP, header);
    std::vector<Ip> out;
    const auto collect = [&](std::string_view reply) {
        reply.remove_prefix(sizeof header);
        const auto local = find_attribute(reply, {IFA_LOCAL});
        out.push_back({std::string(local.empty() ? find_attribute(reply, {IFA_ADDRESS}) : local)});
    };
    const auto listed = netlink.call(request, "list addresses", 0, collect);
    if (listed) return out;
    // A concurrent change of any interface interrupts the dump. getifaddrs(3) tolerates that.
    out.clear();
    DROVER_TRY(const auto addresses, interface_addresses());
    for (const auto& address : addresses)
        if (const auto ip = Ip::parse(address.ip); ip && ip->v6() == v6) out.push_back(*ip);
    return out;
}

Status remove_other_gateways(const std::string& name, const std::vector<Subnet>& keep) {
    if (!link_exists(name)) return {};
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    DROVER_TRY(const auto link, inspect_bridge(netlink, name));
    DROVER_TRY(const auto addresses, interface_addresses());
    for (const auto& address : addresses) {
        const auto subnet = Subnet::parse(fmt::format("{}/{}", address.ip, address.prefix));
        if (address.interface != name || address.v6() || !subnet || subnet->gateway().text() != address.ip)
            continue;
        if (std::ranges::count(keep, *subnet) == 0)
            DROVER_CHECK(change_address(netlink, RTM_DELADDR, link.index, {subnet->gateway(), *subnet}));
    }
    return {};
}

Result<bool> has_ports(const std::string& bridge) {
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    DROVER_TRY(const auto link, inspect_bridge(netlink, bridge));
    NetlinkRequest request(RTM_GETLINK, NLM_F_DUMP, ifinfomsg{});
    request.put_number(IFLA_MASTER, link.index);
    bool found = false;
    DROVER_CHECK(
        netlink.call(request, "list the ports of " + bridge, 0, [&](std::string_view) { found = true; }));
    return found;
}

// Asks for the route to an address that is reserved for documentation. Unlike reading the default route, this
// follows policy routing, as VPNs use it.
uint32_t uplink_mtu() {
    auto netlink = Netlink::open(NETLINK_ROUTE);
    uint32_t mtu = 0;
    for (const char* text : {"203.0.113.254", "2001:db8:ffff::1"}) {
        const auto destination = Ip::parse(text);
        if (netlink && destination && mtu == 0) mtu = route_mtu(*netlink, *destination).value_or(0);
    }
    return mtu == 0 ? Veth().mtu : std::min<uint32_t>(mtu, UINT16_MAX);
}

}  // namespace drover::net
