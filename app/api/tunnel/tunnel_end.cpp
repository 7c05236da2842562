// SPDX-License-Identifier: Apache-2.0
#include "api/tunnel/tunnel_end.h"

#include <poll.h>
#include <sys/socket.h>

#include <array>

#include <boost/asio/write.hpp>

#include "base/log.h"
#include "ports/tunnel_limits.h"

namespace drover::api {
namespace {

constexpr int64_t kTunnelCallWaitNs = kMinute;

}  // namespace

Result<SocketPair> SocketPair::create() {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0)
        return Error::from_errno("create a socket pair");
    return SocketPair{UniqueFd(ends[0]), UniqueFd(ends[1])};
}

TunnelEnd::TunnelEnd(TunnelLoop& loop, Side side, std::string region, std::string key, UniqueFd socket)
    : loop_(loop),
      side_(side),
      region_(std::move(region)),
      key_(std::move(key)),
      socket_(loop.executor(), drover::http::Connection(drover::http::Socket(std::move(socket), nullptr))),
      outgoing_(ports::kTunnelChunkBytes, '\0') {}

void TunnelEnd::start(std::function<void()> on_closed) {
    on_closed_ = std::move(on_closed);
    read_socket();
    receive();
    keep_alive();
}

// If the call fails, the tunnel expires.
void TunnelEnd::close() {
    if (!on_closed_) return;
    ports::call<cluster::TunnelResponse>(loop_.cluster(), "Tunnels.Close", make_request(0),
                                         [](const Response& /*response*/) {});
    close_locally();
}

void TunnelEnd::close_locally() {
    socket_.close();
    std::exchange(on_closed_, nullptr)();
}

cluster::TunnelRequest TunnelEnd::make_request(int64_t wait_ns) const {
    cluster::TunnelRequest request;
    request.set_key(key_);
    request.mutable_query()->set_region(region_);
    request.mutable_query()->set_min_index(wait_ns > 0 ? 1 : 0);
    request.mutable_query()->set_max_wait_ns(wait_ns);
    return request;
}

void TunnelEnd::read_socket() {
    socket_.async_read_some(boost::asio::buffer(outgoing_),
                            [self = shared_from_this()](boost::system::error_code error, size_t size) {
                                self->socket_ended_ = error.failed();
                                if (!self->on_closed_ || (error && self->close_if_hung_up())) return;
                                self->send({self->outgoing_.data(), size});
                            });
}

// Without data, and before the socket's end, this waits until the tunnel is writable.
void TunnelEnd::send(std::string_view data) {
    auto request = make_request(data.empty() && !socket_ended_ ? kTunnelCallWaitNs : 0);
    request.set_offset(sent_);
    request.set_data(data.data(), data.size());
    request.set_finish(socket_ended_);
    sent_ += data.size();
    loop_.call("Tunnels.Write", std::move(request), weak_from_this(), &TunnelEnd::on_sent);
}

void TunnelEnd::on_sent(Response& response) {
    if (close_if_ended(response) || socket_ended_) return;
    response->writable() ? read_socket() : send("");
}

void TunnelEnd::receive() {
    auto request = make_request(kTunnelCallWaitNs);
    request.set_offset(received_);
    loop_.call("Tunnels.Read", std::move(request), weak_from_this(), &TunnelEnd::on_received);
}

// If the node's socket takes no more bytes, they are dropped: its last response must still reach the caller.
void TunnelEnd::on_received(Response& response) {
    if (close_if_ended(response)) return;
    incoming_ = std::move(*response->mutable_data());
    received_ += incoming_.size();
    auto written = [self = shared_from_this(), finished = response->finished()](
                       boost::system::error_code error, size_t /*size*/) {
        if (!self->on_closed_) return;
        if (error && self->side_ == Side::Caller) return self->close();
        if (!finished) return self->receive();
        self->socket_.finish_writing();
        self->close_if_hung_up();
    };
    boost::asio::async_write(socket_, boost::asio::buffer(incoming_), std::move(written));
}

void TunnelEnd::keep_alive() {
    loop_.call("Tunnels.KeepAlive", make_request(ports::kTunnelKeepAliveNs), weak_from_this(),
               &TunnelEnd::on_kept_alive);
}

// While neither direction uses the socket, only this notices that it was closed.
void TunnelEnd::on_kept_alive(Response& response) {
    if (!close_if_ended(response) && !close_if_hung_up()) keep_alive();
}

bool TunnelEnd::close_if_ended(const Response& response) {
    if (!on_closed_) return true;
    if (response && !response->closed()) return false;
    if (!response)
        log::info("http.tunnel", "a tunnel failed", {{"error", response.error().message()}});
    else if (side_ == Side::Caller)
        log::info("http.tunnel", "a tunnel ended because its node stopped responding or the leader changed");
    response ? close_locally() : close();
    return true;
}

bool TunnelEnd::close_if_hung_up() {
    pollfd entry{socket_.fd(), 0, 0};
    if (side_ != Side::Caller || ::poll(&entry, 1, 0) <= 0 || (entry.revents & POLLHUP) == 0) return false;
    close();
    return true;
}

}  // namespace drover::api
