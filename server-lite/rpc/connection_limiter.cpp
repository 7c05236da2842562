// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/connection_limiter.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {
namespace {

constexpr size_t kCallersMax = 10'000;  // the most addresses tracked; reaching it resets all counts
constexpr int64_t kRecountNs = 100 * kMillisecond;
constexpr uint64_t kTableBytesMax = 64u << 20;

struct Peer {
    std::string address;  // in /proc/net/tcp format; empty for loopback
    bool v6 = false;
};

Peer peer_of(int connection) {
    sockaddr_in6 address{};
    socklen_t length = sizeof address;
    if (::getpeername(connection, reinterpret_cast<sockaddr*>(&address), &length) != 0) return {};
    if (address.sin6_family == AF_INET) {
        const auto ip = reinterpret_cast<const sockaddr_in*>(&address)->sin_addr.s_addr;
        return {(ntohl(ip) >> 24) == IN_LOOPBACKNET ? "" : fmt::format("{:08X}", ip), false};
    }
    const auto* words = address.sin6_addr.s6_addr32;
    const bool here = IN6_IS_ADDR_LOOPBACK(&address.sin6_addr) ||
                      (IN6_IS_ADDR_V4MAPPED(&address.sin6_addr) && (ntohl(words[3]) >> 24) == IN_LOOPBACKNET);
    return {here ? "" : fmt::format("{:08X}{:08X}{:08X}{:08X}", words[0], words[1], words[2], words[3]),
            true};
}

}  // namespace

int64_t count_connections(const std::string& table, uint16_t port, const std::string& address) {
    // Rows look like " 12: 0100007F:1226 0500000A:C98B 01 ...": slot, local address, remote address and state
    // (01 is established).
    const auto own = fmt::format(":{:04X} {}:", port, address);
    int64_t count = 0;
    for (size_t at = table.find(own); at != std::string::npos; at = table.find(own, at + 1)) {
        constexpr size_t kPortDigits = 4;
        if (table.compare(at + own.size() + kPortDigits, 4, " 01 ") == 0) ++count;
    }
    return count;
}

int64_t ConnectionLimiter::too_many(int connection) {
    if (limit_ == 0) return 0;
    const auto peer = peer_of(connection);
    if (peer.address.empty()) return 0;
    if (callers_.size() >= kCallersMax) callers_.clear();
    auto& caller = callers_[peer.address];
    if (++caller.connections <= limit_) return 0;
    if (const int64_t now = runtime_.mono_now(); now - caller.counted_ns >= kRecountNs) {
        const auto table = read_file(peer.v6 ? "/proc/net/tcp6" : "/proc/net/tcp", kTableBytesMax);
        caller = {table ? count_connections(*table, port_, peer.address) : 0, now};
    }
    return caller.connections > limit_ ? caller.connections : 0;
}

}  // namespace drover::server
