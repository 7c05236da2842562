// SPDX-License-Identifier: Apache-2.0
#include "agent/network/host_ports.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>

#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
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

}  // namespace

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

std::vector<UsedPort> forwarded_ports(std::string_view rules) {
    std::vector<UsedPort> out;
    for (const auto& rule : split(rules, '\n')) {
        if (!rule.starts_with("-A CNI-DN-") && !rule.starts_with("-A DOCKER ")) continue;
        const auto words = split(rule, ' ');
        const auto option = [&](std::string_view name) {
            const auto found = std::find(words.begin(), words.end(), name);
            return words.end() - found > 1 ? found[1] : std::string();
        };
        const auto port = parse_int(option("--dport"));
        if (!port || option("-j") != "DNAT") continue;
        const auto network = option("-d");
        out.push_back({network.substr(0, network.find('/')), *port,
                       "a forwarding rule to " + option("--to-destination")});
    }
    return out;
}

}  // namespace drover::agent
