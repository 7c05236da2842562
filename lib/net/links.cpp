// SPDX-License-Identifier: Apache-2.0
#include "net/links.h"

#include <fcntl.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>
#include <net/if.h>

#include <algorithm>

#include "base/files.h"
#include "base/interfaces.h"
#include "base/strings.h"
#include "net/endpoint.h"
#include "net/netlink.h"
#include "net/netns.h"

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

Status change_address(Netlink& netlink, uint16_t type, uint32_t link, const LinkAddress& address) {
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
    return netlink.call(request, fmt::format("{} the address {}", add ? "add" : "remove", ip.text()),
                        add ? EEXIST : EADDRNOTAVAIL);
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

Result<uint32_t> bridge_index(Netlink& netlink, const std::string& name) {
    NetlinkRequest request(RTM_GETLINK, 0, ifinfomsg{});
    request.put_string(IFLA_IFNAME, name);
    bool bridge = false;
    const auto inspect = [&](std::string_view link) {
        bridge = find_attribute(link.substr(sizeof(ifinfomsg)), {IFLA_LINKINFO, IFLA_INFO_KIND})
                     .starts_with("bridge");
    };
    DROVER_CHECK(netlink.call(request, "inspect " + name, 0, inspect));
    if (bridge) return link_index(name);
    return make_error(Code::FailedPrecondition, "the interface {} is not a bridge; configure another name",
                      name);
}

Result<uint32_t> ensure_bridge(Netlink& netlink, const Veth& veth) {
    NetlinkRequest request(RTM_NEWLINK, kCreate, ifinfomsg{});
    request.put_string(IFLA_IFNAME, veth.bridge);
    // Without a MAC address of its own, a bridge changes it as ports come and go.
    request.put(IFLA_ADDRESS, generated_mac(veth.addresses.front().subnet.gateway()));
    request.nest(IFLA_LINKINFO, [&] { request.put_string(IFLA_INFO_KIND, "bridge"); });
    DROVER_CHECK(netlink.call(request, "create the bridge", EEXIST));
    DROVER_TRY(const auto index, bridge_index(netlink, veth.bridge));
    // A task must not become the host's router.
    if (const auto setting = "ipv6/conf/" + veth.bridge + "/accept_ra";
        path_exists("/proc/sys/net/" + setting))
        DROVER_CHECK(set_sysctl(setting, "0"));
    tune("ipv6", veth.bridge, "accept_dad", "0");
    for (const auto& [ip, subnet] : veth.addresses) {
        if (ip.v6()) DROVER_CHECK(set_sysctl("ipv6/conf/" + veth.bridge + "/disable_ipv6", "0"));
        DROVER_CHECK(change_address(netlink, RTM_NEWADDR, index, {subnet.gateway(), subnet}));
        DROVER_CHECK(set_sysctl(ip.v6() ? "ipv6/conf/all/forwarding" : "ipv4/ip_forward", "1"));
    }
    DROVER_CHECK(bring_up(netlink, veth.bridge));
    return index;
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

Status create_veth(const Veth& veth) {
    const UniqueFd netns(::open(veth.netns.c_str(), O_RDONLY | O_CLOEXEC));
    if (!netns) return Error::from_errno("open " + veth.netns);
    DROVER_TRY(auto netlink, Netlink::open(NETLINK_ROUTE));
    DROVER_TRY(const auto bridge, ensure_bridge(netlink, veth));
    NetlinkRequest request(RTM_NEWLINK, kCreate, ifinfomsg{});
    // By default the kernel allocates a queue per CPU, and then waits for RCU to drop all but one.
    const auto describe = [&](const std::string& name) {
        request.put_string(IFLA_IFNAME, name);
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
    request.put_number(IFLA_MASTER, bridge);
    request.nest(IFLA_LINKINFO, [&] {
        request.put_string(IFLA_INFO_KIND, "veth");
        request.nest(IFLA_INFO_DATA, [&] { request.nest(VETH_INFO_PEER, describe_peer); });
    });
    auto created = netlink.call(request, "create a veth pair");
    if (!created && created.error().system_errno() == EXFULL)
        return Error(Code::ResourceExhausted, "the bridge has reached the kernel's limit of 1023 ports");
    DROVER_CHECK(created);
    tune("ipv6", veth.name, "disable_ipv6", "1");
    DROVER_CHECK(bring_up(netlink, veth.name, veth.hairpin));
    return run_in_netns(veth.netns, [&] { return configure_interface(veth); });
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
    DROVER_TRY(const auto index, bridge_index(netlink, name));
    DROVER_TRY(const auto addresses, interface_addresses());
    for (const auto& address : addresses) {
        const auto subnet = Subnet::parse(fmt::format("{}/{}", address.ip, address.prefix));
        if (address.interface != name || address.v6() || !subnet || subnet->gateway().text() != address.ip)
            continue;
        if (std::ranges::count(keep, *subnet) == 0)
            DROVER_CHECK(change_address(netlink, RTM_DELADDR, index, {subnet->gateway(), *subnet}));
    }
    return {};
}

// Reads first, because some writes reset other settings or visit every interface.
Status set_sysctl(const std::string& name, const std::string& value) {
    const auto path = "/proc/sys/net/" + name;
    DROVER_TRY(const auto current, read_file(path));
    return trim(current) == value ? Status() : write_file(path, value);
}

}  // namespace drover::net
