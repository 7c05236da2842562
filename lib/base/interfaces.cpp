// SPDX-License-Identifier: Apache-2.0
#include "base/interfaces.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <bit>
#include <memory>

#include "base/files.h"
#include "base/strings.h"

namespace drover {
namespace {

// Returns the 4 or 16 bytes of an IP address or netmask, or nothing for other families.
std::string_view bytes_of(const sockaddr* address) {
    if (address && address->sa_family == AF_INET)
        return {reinterpret_cast<const char*>(&reinterpret_cast<const sockaddr_in*>(address)->sin_addr), 4};
    if (address && address->sa_family == AF_INET6)
        return {reinterpret_cast<const char*>(&reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr),
                16};
    return {};
}

}  // namespace

std::string default_interface(const std::string& root) {
    std::string best;
    uint64_t best_metric = UINT64_MAX;
    for (const auto& line : split(read_file(root + "/proc/net/route").value_or(""), '\n')) {
        const auto fields = split(line, '\t');
        if (fields.size() < 8 || fields[1] != "00000000" || trim(fields[7]) != "00000000") continue;
        const uint64_t metric = parse_uint(fields[6]).value_or(UINT64_MAX - 1);
        if (metric < best_metric) best = fields[0], best_metric = metric;
    }
    if (!best.empty()) return best;
    for (const auto& line : split(read_file(root + "/proc/net/ipv6_route").value_or(""), '\n')) {
        std::vector<std::string> fields = split(line, ' ');
        std::erase_if(fields, [](const auto& field) { return field.empty(); });
        if (fields.size() < 10 || fields[0] != std::string(32, '0') || fields[1] != "00") continue;
        if (fields[9] != "lo") return fields[9];
    }
    return "";
}

Result<std::vector<InterfaceAddress>> interface_addresses() {
    ifaddrs* list = nullptr;
    if (::getifaddrs(&list) != 0) return Error::from_errno("list network interfaces");
    const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(list, ::freeifaddrs);
    const auto with_route = default_interface();
    std::vector<InterfaceAddress> out;
    for (const auto* at = list; at; at = at->ifa_next) {
        const auto bytes = bytes_of(at->ifa_addr);
        if (bytes.empty()) continue;
        char text[INET6_ADDRSTRLEN];
        ::inet_ntop(at->ifa_addr->sa_family, bytes.data(), text, sizeof text);
        int prefix = 0;
        for (const char byte : bytes_of(at->ifa_netmask))
            prefix += std::popcount(static_cast<unsigned char>(byte));
        const auto flags = at->ifa_flags;
        out.push_back({.interface = at->ifa_name,
                       .ip = text,
                       .prefix = prefix,
                       .up = (flags & IFF_UP) != 0,
                       .loopback = (flags & IFF_LOOPBACK) != 0,
                       .broadcast = (flags & IFF_BROADCAST) != 0,
                       .multicast = (flags & IFF_MULTICAST) != 0,
                       .point_to_point = (flags & IFF_POINTOPOINT) != 0,
                       .default_route = with_route == at->ifa_name});
    }
    return out;
}

}  // namespace drover
