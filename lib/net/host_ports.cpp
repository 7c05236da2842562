// SPDX-License-Identifier: Apache-2.0
#include "net/host_ports.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>

#include "base/files.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "net/host_state.h"
#include "net/iptables.h"
#include "net/links.h"

namespace drover::net {
namespace {

uint32_t from_hex(std::string_view text) {
    uint32_t value = 0;
    std::from_chars(text.data(), text.data() + text.size(), value, 16);
    return value;
}

// /proc prints an address as one or four 32-bit words in host byte order.
std::string socket_address(std::string_view hex) {
    if (hex.find_first_not_of('0') == std::string_view::npos) return "";
    uint32_t words[4] = {};
    for (size_t i = 0; i < std::size(words) && i * 8 < hex.size(); ++i)
        words[i] = from_hex(hex.substr(i * 8, 8));
    char text[INET6_ADDRSTRLEN] = {};
    ::inet_ntop(hex.size() == 8 ? AF_INET : AF_INET6, words, text, sizeof text);
    constexpr std::string_view kMapped = "::ffff:";
    return text + (starts_with(text, kMapped) ? kMapped.size() : 0);
}

std::vector<UsedPort> listening_ports() {
    std::vector<UsedPort> out;
    for (const std::string protocol : {"tcp", "tcp6", "udp", "udp6"}) {
        const std::string_view listening = protocol.starts_with("tcp") ? "0A" : "07";
        for (const auto& line : split(read_file("/proc/self/net/" + protocol).value_or(""), '\n')) {
            const auto columns = split(trim(line), ' ');  // slot, local address, remote address, state
            if (columns.size() < 4 || columns[3] != listening) continue;
            const auto local = split(columns[1], ':');
            if (local.size() == 2)
                out.push_back({socket_address(local[0]), from_hex(local[1]), "a " + protocol + " socket"});
        }
    }
    return out;
}

// Whether no socket has the port on any address. Much cheaper than listening_ports(), for which the kernel
// walks its whole connection table. False if in doubt.
bool can_bind(const PortMapping& port) {
    sockaddr_in6 any{};
    any.sin6_family = AF_INET6;
    any.sin6_port = htons(static_cast<uint16_t>(port.host_port));
    for (const int type : {SOCK_STREAM, SOCK_DGRAM}) {
        const UniqueFd probe(::socket(AF_INET6, type | SOCK_CLOEXEC, 0));
        const int off = 0, ignore_time_wait = type == SOCK_STREAM;
        if (!probe || ::setsockopt(probe.get(), IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) != 0 ||
            ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &ignore_time_wait, sizeof(int)) != 0 ||
            ::bind(probe.get(), reinterpret_cast<const sockaddr*>(&any), sizeof any) != 0)
            return false;
    }
    return true;
}

// Whether CNI's or Docker's entry chain mentions one of the ports. Much cheaper than listing the whole table.
bool may_be_forwarded(const std::vector<PortMapping>& ports) {
    const auto list = [](const std::string& chain) {
        return Iptables().run("nat", {"-S", chain}).value_or("");
    };
    const auto jumps = list("PREROUTING");
    std::string rules;
    for (const std::string chain : {"CNI-HOSTPORT-DNAT", "DOCKER"})
        if (jumps.find("-j " + chain) != std::string::npos) rules += list(chain);
    return std::ranges::any_of(ports, [&](const PortMapping& port) {
        return rules.find(std::to_string(port.host_port)) != std::string::npos;
    });
}

}  // namespace

Result<std::vector<UsedPort>> find_port_conflicts(const std::vector<PortMapping>& ports) {
    std::vector<UsedPort> used;
    if (ports.empty()) return used;
    const auto add_rule = [&](const std::string& ip, int64_t port, const std::string& destination) {
        used.push_back({ip, port, "a forwarding rule to " + destination});
    };
    if (may_be_forwarded(ports))
        for (const auto& rule : parse_dnat_rules(Iptables().run("nat", {"-S"}).value_or("")))
            if (rule.chain.starts_with("CNI-DN-") || rule.chain == "DOCKER")
                add_rule(rule.host_ip, rule.host_port, rule.destination);
    // The lock also keeps concurrent checks from seeing each other's probe sockets.
    DROVER_TRY(const auto state, HostState::lock());
    if (!std::ranges::all_of(ports, can_bind))
        for (auto& socket : listening_ports()) used.push_back(std::move(socket));
    DROVER_TRY(const auto publishers, state.publishers(ports));
    for (const auto& [endpoint, addresses] : publishers)
        if (link_exists(veth_name(endpoint.id)))
            for (const auto& port : endpoint.ports)
                add_rule(port.host_ip, port.host_port, join_host_port(addresses.ipv4, port.container_port));
    std::erase_if(used, [&](const UsedPort& other) {
        return std::ranges::none_of(ports, [&](const PortMapping& port) {
            return other.port == port.host_port &&
                   (other.ip.empty() || is_wildcard(port.host_ip) || other.ip == port.host_ip);
        });
    });
    return used;
}

}  // namespace drover::net
