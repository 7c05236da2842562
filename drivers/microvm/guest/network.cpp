// SPDX-License-Identifier: Apache-2.0
// Configures the guest's interfaces, addresses and routes.
#include <fcntl.h>
#include <net/if.h>
#include <net/route.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>

#include "drivers/microvm/guest/guest.h"

namespace drover::microvm::guest {
namespace {

constexpr char kInterface[] = "eth0";

void set_sysctl(const std::string& name, std::string_view value) {
    const int file = ::open(("/proc/sys/net/" + name).c_str(), O_WRONLY | O_CLOEXEC);
    [[maybe_unused]] const ssize_t written = ::write(file, value.data(), value.size());
    ::close(file);
}

void configure(int family, unsigned long request, void* argument, const char* what) {
    const int socket = ::socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    require(::ioctl(socket, request, argument) == 0 || errno == EEXIST, what);
    ::close(socket);
}

ifreq request_for(const char* name) {
    ifreq request{};
    std::strncpy(request.ifr_name, name, IFNAMSIZ - 1);
    return request;
}

void bring_up(const char* name) {
    ifreq request = request_for(name);
    configure(AF_INET, SIOCGIFFLAGS, &request, "find the network interface");
    request.ifr_flags |= IFF_UP;
    configure(AF_INET, SIOCSIFFLAGS, &request, "bring the network interface up");
}

void set_ipv4(sockaddr& out, const void* address) {
    sockaddr_in in{};
    in.sin_family = AF_INET;
    std::memcpy(&in.sin_addr, address, sizeof in.sin_addr);
    std::memcpy(&out, &in, sizeof in);
}

void set_netmask(sockaddr& out, uint8_t length) {
    const uint32_t mask = length == 0 ? 0 : htonl(~uint32_t{0} << (32 - length));
    set_ipv4(out, &mask);
}

}  // namespace

void start_loopback() {
    bring_up("lo");
    // As in containers, any user may ping and listen on low ports.
    set_sysctl("ipv4/ip_unprivileged_port_start", "0");
    set_sysctl("ipv4/ping_group_range", "0 2147483647");
}

void start_link(uint32_t mtu) {
    set_sysctl("ipv6/conf/eth0/accept_dad", "0");
    set_sysctl("ipv6/conf/eth0/accept_ra", "0");
    ifreq request = request_for(kInterface);
    request.ifr_mtu = static_cast<int>(mtu);
    configure(AF_INET, SIOCSIFMTU, &request, "set the MTU of eth0");
    bring_up(kInterface);
}

void add_address(const Prefix& address) {
    if (address.is_ipv6 != 0) {
        struct {  // in6_ifreq, whose header conflicts with the C library's
            in6_addr address;
            uint32_t length, index;
        } request{{}, address.length, ::if_nametoindex(kInterface)};
        std::memcpy(&request.address, address.address, sizeof request.address);
        return configure(AF_INET6, SIOCSIFADDR, &request, "add an IPv6 address");
    }
    ifreq request = request_for(kInterface);
    set_ipv4(request.ifr_addr, address.address);
    configure(AF_INET, SIOCSIFADDR, &request, "set the IPv4 address");
    set_netmask(request.ifr_netmask, address.length);
    configure(AF_INET, SIOCSIFNETMASK, &request, "set the netmask");
}

void add_route(const RouteInfo& route) {
    const unsigned short flags = route.has_gateway != 0 ? RTF_UP | RTF_GATEWAY : RTF_UP;
    if (route.destination.is_ipv6 != 0) {
        in6_rtmsg request{};
        std::memcpy(&request.rtmsg_dst, route.destination.address, sizeof(in6_addr));
        std::memcpy(&request.rtmsg_gateway, route.gateway, sizeof(in6_addr));
        request.rtmsg_dst_len = route.destination.length;
        request.rtmsg_flags = flags;
        request.rtmsg_ifindex = static_cast<int>(::if_nametoindex(kInterface));
        return configure(AF_INET6, SIOCADDRT, &request, "add an IPv6 route");
    }
    std::string device = kInterface;
    rtentry request{};
    set_ipv4(request.rt_dst, route.destination.address);
    set_netmask(request.rt_genmask, route.destination.length);
    set_ipv4(request.rt_gateway, route.gateway);
    request.rt_flags = flags;
    request.rt_dev = device.data();
    configure(AF_INET, SIOCADDRT, &request, "add an IPv4 route");
}

}  // namespace drover::microvm::guest
