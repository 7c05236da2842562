// SPDX-License-Identifier: Apache-2.0
#include "http/connection.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/strings.h"

namespace drover::http {
namespace {

constexpr size_t kTlsPieceBytes = 16u << 10;  // one TLS record

Result<IoResult> io_result(ssize_t bytes, short wait_for, std::string_view doing) {
    if (bytes >= 0) return IoResult{static_cast<size_t>(bytes), 0};
    if (errno == EAGAIN || errno == EINTR) return IoResult{0, wait_for};
    return Error(Code::Unavailable, fmt::format("{}: {}", doing, errno_text(errno)), Retry::Yes);
}

}  // namespace

void keep_alive(int socket) {
    const int on = 1;
    const int idle_s = 15;
    const int probes = 4;
    ::setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    ::setsockopt(socket, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    ::setsockopt(socket, IPPROTO_TCP, TCP_KEEPINTVL, &idle_s, sizeof idle_s);
    ::setsockopt(socket, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

std::string errno_text(int number) {
    return to_lower(std::strerror(number));
}

void Connection::accept_tls(std::shared_ptr<TlsContext> context, std::string peer) {
    transport_ = std::make_unique<TlsSession>(std::move(context), socket_.get(), std::move(peer));
}

Result<IoResult> Connection::peek(char& next) {
    if (auto* tls = server_tls()) return tls->peek(next);
    return io_result(::recv(socket_.get(), &next, 1, MSG_PEEK), POLLIN, "read");
}

Result<IoResult> Connection::read(char* to, size_t size) {
    if (transport_) return transport_->read(to, size);
    return io_result(::recv(socket_.get(), to, size, 0), POLLIN, "read");
}

Result<IoResult> Connection::write(std::string_view bytes) {
    if (transport_) return transport_->write(bytes);
    return io_result(::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL), POLLOUT, "write");
}

Result<IoResult> Connection::write(std::string_view head, std::string_view body) {
    if (!transport_) {
        iovec parts[] = {{const_cast<char*>(head.data()), head.size()},
                         {const_cast<char*>(body.data()), body.size()}};
        msghdr message{};
        message.msg_iov = parts;
        message.msg_iovlen = std::size(parts);
        return io_result(::sendmsg(socket_.get(), &message, MSG_NOSIGNAL), POLLOUT, "write");
    }
    if (head.size() + body.size() <= kTlsPieceBytes)
        return transport_->write(fmt::format("{}{}", head, body));
    DROVER_TRY(IoResult all, transport_->write(head));
    if (all.bytes < head.size()) return all;
    while (!body.empty()) {
        DROVER_TRY(const IoResult more, transport_->write(body));
        if (more.wait_for != 0) break;
        all.bytes += more.bytes;
        body.remove_prefix(more.bytes);
    }
    return all;
}

void Connection::finish_writing() {
    if (auto* tls = server_tls()) tls->finish_writing();
    ::shutdown(socket_.get(), SHUT_WR);
}

}  // namespace drover::http
