// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/tap.h"

#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <net/route.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <bit>
#include <sstream>
#include <thread>

#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

constexpr char kTapPrefix[] = "microvm";
constexpr int64_t kTcTimeoutNs = 60 * kSecondNs;

Result<ifreq> interface_call(unsigned long call, const std::string& name, ifreq request = {}) {
    name.copy(request.ifr_name, IFNAMSIZ - 1);
    const UniqueFd socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    if (::ioctl(socket.get(), call, &request) != 0) return Error::from_errno("interface " + name);
    return request;
}

std::optional<Prefix> prefix_of(const ifaddrs& entry) {
    const int family = entry.ifa_addr != nullptr ? entry.ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) return std::nullopt;
    Prefix prefix{.is_ipv6 = family == AF_INET6};
    const size_t offset =
        prefix.is_ipv6 ? offsetof(sockaddr_in6, sin6_addr) : offsetof(sockaddr_in, sin_addr);
    for (size_t i = 0; i < (prefix.is_ipv6 ? 16U : 4U); ++i) {
        prefix.address[i] = reinterpret_cast<const uint8_t*>(entry.ifa_addr)[offset + i];
        const uint8_t mask = reinterpret_cast<const uint8_t*>(entry.ifa_netmask)[offset + i];
        prefix.length = static_cast<uint8_t>(prefix.length + std::popcount(mask));
    }
    return prefix;
}

struct Interfaces {
    std::map<std::string, std::vector<Prefix>> addresses;  // of those that have any, except for loopback
    std::vector<std::string> taps;
};

Result<Interfaces> list_interfaces() {
    ifaddrs* list = nullptr;
    if (::getifaddrs(&list) != 0) return Error::from_errno("list the network interfaces");
    Interfaces found;
    for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
        const auto prefix = prefix_of(*entry);
        if (std::string_view(entry->ifa_name).starts_with(kTapPrefix)) {
            if (!prefix) found.taps.emplace_back(entry->ifa_name);
        } else if (prefix && (entry->ifa_flags & IFF_LOOPBACK) == 0) {
            found.addresses[entry->ifa_name].push_back(*prefix);
        }
    }
    ::freeifaddrs(list);
    return found;
}

void parse_hex(const std::string& text, uint8_t (&bytes)[16]) {
    for (size_t i = 0; i < sizeof bytes && 2 * i < text.size(); ++i)
        bytes[i] = static_cast<uint8_t>(std::strtoul(text.substr(2 * i, 2).c_str(), nullptr, 16));
}

std::vector<RouteInfo> routes_of(const std::string& interface) {
    std::vector<RouteInfo> routes;
    std::string name, skipped;
    for (const std::string& line : split_text(load_file("/proc/net/route").value_or(""), '\n')) {
        std::istringstream fields(line);
        uint32_t destination = 0, gateway = 0, mask = 0;
        fields >> name >> std::hex >> destination >> gateway >> skipped >> skipped >> skipped >> skipped >>
            mask;
        if (!fields || name != interface) continue;
        RouteInfo& route = routes.emplace_back();
        route.destination.length = static_cast<uint8_t>(std::popcount(mask));
        route.has_gateway = gateway != 0;
        std::memcpy(route.destination.address, &destination, sizeof destination);
        std::memcpy(route.gateway, &gateway, sizeof gateway);
    }
    for (const std::string& line : split_text(load_file("/proc/net/ipv6_route").value_or(""), '\n')) {
        std::istringstream fields(line);
        std::string destination, gateway;
        uint32_t length = 0, flags = 0;
        fields >> destination >> std::hex >> length >> skipped >> skipped >> gateway >> skipped >> skipped >>
            skipped >> flags >> name;
        // The guest's kernel adds the routes for local and multicast addresses itself.
        if (!fields || name != interface || (flags & RTF_LOCAL) != 0 || destination.starts_with("ff"))
            continue;
        RouteInfo& route = routes.emplace_back();
        route.destination = {.is_ipv6 = 1, .length = static_cast<uint8_t>(length)};
        route.has_gateway = (flags & RTF_GATEWAY) != 0;
        parse_hex(destination, route.destination.address);
        parse_hex(gateway, route.gateway);
    }
    std::ranges::stable_sort(routes, {}, &RouteInfo::has_gateway);
    return routes;
}

// Returns u32 selectors for these bytes, at an offset from the network header.
std::string match_bytes(const uint8_t* bytes, int size, int offset) {
    std::string out;
    for (int i = 0; i < size; i += 2)
        out += fmt::format(" match u16 0x{:02x}{:02x} 0xffff at {}", bytes[i], bytes[i + 1], offset + i);
    return out;
}

// Fails with EBUSY while a hypervisor has the tap open.
Status delete_tap(const std::string& name) {
    DROVER_TRY(const UniqueFd tap, open_tap(name));
    return ::ioctl(tap.get(), TUNSETPERSIST, 0) == 0 ? Status() : Error::from_errno("delete " + name);
}

Status create_tap(const std::string& name, uint32_t owner, uint32_t mtu) {
    DROVER_TRY(const UniqueFd tap, open_tap(name));
    if (::ioctl(tap.get(), TUNSETOWNER, static_cast<unsigned long>(owner)) != 0 ||
        ::ioctl(tap.get(), TUNSETPERSIST, 1) != 0)
        return Error::from_errno("create " + name);
    // Frames that no rule redirects reach this namespace's own stack, which must drop them.
    const std::pair<const char*, const char*> settings[] = {{"ipv4/conf/{}/forwarding", "0"},
                                                            {"ipv4/conf/{}/rp_filter", "1"},
                                                            {"ipv6/conf/{}/disable_ipv6", "1"}};
    for (const auto& [setting, value] : settings) {
        const std::string path = "/proc/sys/net/" + fmt::format(fmt::runtime(setting), name);
        const UniqueFd file(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
        if (file || errno != ENOENT) DROVER_CHECK(write_fully(file.get(), value).context(path));
    }
    ifreq request{};
    request.ifr_mtu = static_cast<int>(mtu);
    DROVER_CHECK(interface_call(SIOCSIFMTU, name, request));
    request.ifr_flags = IFF_UP;
    DROVER_CHECK(interface_call(SIOCSIFFLAGS, name, request));
    return {};
}

// The tap goes last, so that a crash in between leaves a sign that there is work to do.
Status remove_redirection(const std::string& tap, const std::string& tc) {
    DROVER_TRY(const Interfaces found, list_interfaces());
    if (std::ranges::count(found.taps, tap) == 0) return {};
    DROVER_CHECK(open_tap(tap));
    for (const auto& [name, addresses] : found.addresses)  // fails if there is no such qdisc
        static_cast<void>(run_tool(tc, {"qdisc", "del", "dev", name, "ingress"}, kTcTimeoutNs,
                                   fmt::format("/proc/{}/task/{}/ns/net", ::getpid(), ::gettid())));
    return delete_tap(tap);
}

}  // namespace

std::string Interface::mac_text() const {
    return fmt::format("{:02x}", fmt::join(mac, ":"));
}

std::string tap_name(const std::string& task_id) {
    return (kTapPrefix + short_hash(task_id)).substr(0, IFNAMSIZ - 1);
}

std::string redirect_commands(const Interface& interface, const std::string& tap) {
    std::string out = fmt::format(
        "qdisc add dev {0} ingress\n"
        "qdisc add dev {1} ingress\n"
        "filter add dev {0} parent ffff: protocol all u32 match u32 0 0 action mirred egress redirect dev "
        "{1}\n",
        interface.name, tap);
    const uint8_t* mac = interface.mac.data();
    const auto pass = [&](int priority, const char* protocol, const std::string& selectors) {
        out += fmt::format(
            "filter add dev {} parent ffff: prio {} protocol {} u32{}{} action mirred egress "
            "redirect dev {}\n",
            tap, priority, protocol, match_bytes(mac, 6, -8), selectors, interface.name);
    };
    for (const Prefix& own : interface.addresses) {
        if (!own.is_ipv6) {
            pass(1, "ip", match_bytes(own.address, 4, 12));
            pass(2, "arp", match_bytes(mac, 6, 8) + match_bytes(own.address, 4, 14));
            continue;
        }
        const std::string source = match_bytes(own.address, 16, 8);
        // TCP, UDP, fragments and SCTP. Other extension headers could hide a neighbour advertisement.
        for (const int next_header : {6, 17, 44, 132})
            pass(3, "ipv6", fmt::format("{} match u8 {} 0xff at 6", source, next_header));
        // ICMPv6: errors, echoes, solicitations, and advertisements of the guest's own addresses.
        const std::string icmp = source + " match u8 58 0xff at 6 match u8 ";
        for (const char* type : {"0 0xf8", "128 0xfe", "135 0xff"}) pass(3, "ipv6", icmp + type + " at 40");
        for (const Prefix& target : interface.addresses)
            if (target.is_ipv6)
                pass(3, "ipv6", icmp + "136 0xff at 40" + match_bytes(target.address, 16, 48));
    }
    return out;
}

Result<UniqueFd> open_tap(const std::string& name) {
    UniqueFd tap(::open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC));
    ifreq request{};
    name.copy(request.ifr_name, IFNAMSIZ - 1);
    request.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR;
    if (!tap || ::ioctl(tap.get(), TUNSETIFF, &request) != 0)
        return Error::from_errno("open the tap device " + name);
    return tap;
}

Result<std::optional<Interface>> attach_tap(const Launch& launch, uint32_t owner) {
    DROVER_TRY(const Interfaces found, list_interfaces());
    if (found.addresses.empty()) return std::optional<Interface>();
    if (found.addresses.size() > 1)
        return make_error(Code::FailedPrecondition,
                          "expected one interface in the allocation's network, found {}",
                          found.addresses.size());
    for (const std::string& earlier : found.taps)
        DROVER_CHECK(remove_redirection(earlier, launch.tc)
                         .context("another VM already uses the allocation's network"));

    Interface interface;
    std::tie(interface.name, interface.addresses) = *found.addresses.begin();
    DROVER_TRY(const ifreq hardware, interface_call(SIOCGIFHWADDR, interface.name));
    std::memcpy(interface.mac.data(), hardware.ifr_hwaddr.sa_data, interface.mac.size());
    DROVER_TRY(const ifreq link, interface_call(SIOCGIFMTU, interface.name));
    interface.mtu = static_cast<uint32_t>(link.ifr_mtu);
    interface.routes = routes_of(interface.name);

    DROVER_CHECK(create_tap(launch.tap, owner, interface.mtu));
    const std::string commands = launch.dir + "/tc-commands";
    DROVER_CHECK(save_file(commands, redirect_commands(interface, launch.tap)));
    DROVER_CHECK(run_tool(launch.tc, {"-batch", commands}, kTcTimeoutNs));
    return std::optional(std::move(interface));
}

Status detach_tap(const std::string& tap, const std::string& tc, const std::string& network_namespace) {
    if (network_namespace.empty()) return remove_redirection(tap, tc);
    Status removed;
    std::thread([&] {
        const UniqueFd network(::open(network_namespace.c_str(), O_RDONLY | O_CLOEXEC));
        if (network && ::setns(network.get(), CLONE_NEWNET) == 0)
            removed = remove_redirection(tap, tc);
        else if (errno != ENOENT && errno != EINVAL)  // after a reboot, the path is a plain file
            removed = Error::from_errno("enter " + network_namespace);
    }).join();
    return removed;
}

}  // namespace drover::microvm
