// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/open_connections.h"

#include <fcntl.h>
#include <netdb.h>
#include <sys/socket.h>

#include "base/fd.h"
#include "base/strings.h"

namespace drover::server {
namespace {

// Returns HOST:PORT without brackets, or "" if `fd` is not a connected socket.
std::string remote_address(int fd) {
    constexpr std::string_view kMappedIpv4 = "::ffff:";
    sockaddr_storage storage{};
    auto* address = reinterpret_cast<sockaddr*>(&storage);
    socklen_t size = sizeof storage;
    char host[NI_MAXHOST] = "", port[NI_MAXSERV] = "";
    if (::getpeername(fd, address, &size) != 0 ||
        ::getnameinfo(address, size, host, sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) !=
            0)
        return "";
    const auto text = std::string(host) + ":" + port;
    return text.substr(text.starts_with(kMappedIpv4) ? kMappedIpv4.size() : 0);
}

// Does nothing if the descriptor has been reused.
void shut_down_connection(int fd, const std::string& address) {
    if (remote_address(fd) != address) return;  // closing a file's duplicate would release its locks
    // A duplicate cannot change between the check and the shutdown.
    const UniqueFd pinned(::fcntl(fd, F_DUPFD_CLOEXEC, 0));
    if (pinned && remote_address(pinned.get()) == address) ::shutdown(pinned.get(), SHUT_RDWR);
}

}  // namespace

void OpenConnections::add(int fd) {
    const auto address = remote_address(fd);
    if (address.empty()) return;
    const std::lock_guard lock(mutex_);
    const auto previous = by_address_.find(std::exchange(addresses_[fd], address));
    if (previous != by_address_.end() && previous->second.fd == fd) by_address_.erase(previous);
    by_address_[address] = {fd, {}, false, false};
}

void OpenConnections::identify(const std::string& address, const ports::PeerCertificate& certificate) {
    const std::lock_guard lock(mutex_);
    if (const auto found = by_address_.find(address); found != by_address_.end())
        found->second.certificate = certificate;
}

void OpenConnections::mark_refused(const std::string& address) {
    const std::lock_guard lock(mutex_);
    if (const auto found = by_address_.find(address); found != by_address_.end())
        found->second.refused = true;
}

void OpenConnections::close_refused(const ports::ClusterTls& tls) {
    const std::lock_guard lock(mutex_);
    for (auto it = by_address_.begin(); it != by_address_.end();) {
        auto& [address, connection] = *it;
        if (!connection.closing) {
            connection.closing = connection.refused || !tls.check(connection.certificate);
            ++it;
            continue;
        }
        shut_down_connection(connection.fd, address);
        it = by_address_.erase(it);
    }
}

}  // namespace drover::server
