// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/tcp_listener.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "base/host_port.h"
#include "base/log.h"

namespace drover::server {
namespace {

constexpr int kAcceptRetryMs = 100;    // delay after running out of file descriptors or memory
constexpr int kFirstByteTimeoutS = 5;  // how long to wait for a connection's first byte

void set_socket_option(int fd, int level, int option, int value) {
    (void)::setsockopt(fd, level, option, &value, sizeof value);
}

uint16_t port_of(int fd) {
    sockaddr_in6 address{};  // the port has the same offset in IPv4 and IPv6 addresses
    socklen_t length = sizeof address;
    (void)::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &length);
    return ntohs(address.sin6_port);
}

}  // namespace

Result<std::unique_ptr<TcpListener>> TcpListener::open(const std::string& host, uint16_t port) {
    auto fail = [&](std::string_view reason) {
        return make_error(Code::Unavailable, "RPC address {} cannot be bound: {}", join_host_port(host, port),
                          reason);
    };
    std::unique_ptr<TcpListener> listener(new TcpListener());
    listener->port_ = port;
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    if (const int unknown = ::getaddrinfo(host.c_str(), nullptr, &hints, &found); unknown != 0)
        return fail(::gai_strerror(unknown));
    const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> addresses(found, &::freeaddrinfo);
    int error = 0;
    for (const auto* one = found; one != nullptr; one = one->ai_next) {
        UniqueFd fd(::socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
        set_socket_option(fd.get(), SOL_SOCKET, SO_REUSEADDR, 1);
        set_socket_option(fd.get(), IPPROTO_TCP, TCP_NODELAY, 1);  // inherited by accepted sockets
        set_socket_option(fd.get(), IPPROTO_TCP, TCP_DEFER_ACCEPT,
                          kFirstByteTimeoutS);  // accept only once data has arrived
        if (one->ai_family == AF_INET6) set_socket_option(fd.get(), IPPROTO_IPV6, IPV6_V6ONLY, 0);
        reinterpret_cast<sockaddr_in6*>(one->ai_addr)->sin6_port = htons(listener->port_);
        if (!fd || ::bind(fd.get(), one->ai_addr, one->ai_addrlen) != 0 ||
            ::listen(fd.get(), SOMAXCONN) != 0) {
            error = errno;  // Try the next address: "localhost" resolves to ::1 even on hosts without IPv6.
            continue;
        }
        listener->port_ = port_of(fd.get());
        listener->sockets_.push_back(std::move(fd));
    }
    if (listener->sockets_.empty()) return fail(::strerror(error));
    listener->stop_ = UniqueFd(::eventfd(0, EFD_CLOEXEC));
    if (!listener->stop_) return fail(::strerror(errno));
    return listener;
}

TcpListener::~TcpListener() {
    if (!thread_.joinable()) return;
    const uint64_t one = 1;
    [[maybe_unused]] const auto written = ::write(stop_.get(), &one, sizeof one);
    thread_.join();
}

bool TcpListener::is_remotely_reachable() const {
    return std::any_of(sockets_.begin(), sockets_.end(), [](const UniqueFd& socket) {
        sockaddr_in6 address{};
        socklen_t length = sizeof address;
        (void)::getsockname(socket.get(), reinterpret_cast<sockaddr*>(&address), &length);
        if (address.sin6_family == AF_INET6) return !IN6_IS_ADDR_LOOPBACK(&address.sin6_addr);
        const auto v4 = ntohl(reinterpret_cast<const sockaddr_in*>(&address)->sin_addr.s_addr);
        return (v4 >> 24) != IN_LOOPBACKNET;
    });
}

void TcpListener::start(OnAccept on_accept) {
    thread_ = std::thread([this, on_accept = std::move(on_accept)] { run(on_accept); });
}

void TcpListener::run(const OnAccept& on_accept) {
    std::vector<pollfd> all{{stop_.get(), POLLIN, 0}};
    for (const auto& socket : sockets_) all.push_back({socket.get(), POLLIN, 0});
    for (;;) {
        if (::poll(all.data(), all.size(), -1) < 0) continue;  // interrupted by a signal
        if (all[0].revents != 0) return;
        for (size_t i = 1; i < all.size(); ++i) {
            if (all[i].revents == 0) continue;
            UniqueFd connection(::accept4(all[i].fd, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
            if (connection) {
                char first = 0;
                // Ignore connections that are already closed, such as TCP health checks.
                if (::recv(connection.get(), &first, 1, MSG_PEEK) != 0)
                    on_accept(all[i].fd, std::move(connection), first);
            } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
                log::warn("server", "failed to accept a connection", {{"error", ::strerror(errno)}});
                ::poll(all.data(), 1, kAcceptRetryMs);
            }
        }
    }
}

}  // namespace drover::server
