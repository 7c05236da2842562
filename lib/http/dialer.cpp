// SPDX-License-Identifier: Apache-2.0
#include "http/dialer.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/host_port.h"
#include "base/strings.h"

namespace drover::http {
namespace {

Error unavailable(std::string text) {
    return Error(Code::Unavailable, std::move(text), Retry::Yes);
}

Status approve(const ClientOptions& options, const Address& address) {
    if (!options.check_address) return {};
    DROVER_TRY(const auto destination, parse_host_port(address.text()));
    return options.check_address(destination.host);
}

}  // namespace

Result<Route> route_to(const ClientOptions& options, Url to, Traffic traffic) {
    Route route;
    if (options.unix_socket.empty()) {
        DROVER_TRY(route.proxy, proxy_for(options.proxy, to));
    }
    route.tunnel = route.proxy && (to.tls || traffic == Traffic::Raw);
    route.name = route.proxy && !route.tunnel ? "proxy " + route.proxy->origin() : to.origin();
    route.to = std::move(to);
    return route;
}

Dialer::Dialer(std::shared_ptr<ClientState> client, Route route, Canceller* canceller, int64_t deadline)
    : client_(std::move(client)),
      route_(std::move(route)),
      canceller_(canceller),
      deadline_(std::min(deadline, mono_now() + client_->options.connect_ns)) {}

Step Dialer::advance() {
    while (state_ != State::Done) {
        if (canceller_ && canceller_->cancelled()) return make_error(Code::Cancelled, "cancelled");
        DROVER_TRY(auto wait, step());
        if (!wait) continue;
        if (mono_now() >= deadline_) return timeout_error();
        wait->until = std::min(wait->until, deadline_);
        return wait;
    }
    return Step();
}

Step Dialer::step() {
    switch (state_) {
        case State::Begin:
            return begin();
        case State::LookUp:
            return look_up();
        case State::Connect:
            return connect();
        case State::Connecting:
            return connecting();
        case State::WriteProxy:
            return write_proxy();
        case State::ReadProxy:
            return read_proxy();
        case State::Handshake:
            return handshake();
        case State::Done:
            break;
    }
    return Step();
}

Error Dialer::timeout_error() const {
    if (state_ == State::LookUp)
        return unavailable(fmt::format("dial tcp: lookup {}: i/o timeout", first().host));
    if (state_ == State::WriteProxy || state_ == State::ReadProxy)
        return unavailable(proxy_name() + ": i/o timeout");
    return unavailable(fmt::format("dial tcp {}: i/o timeout", route_.to.authority()));
}

Step Dialer::begin() {
    state_ = State::Connect;
    if (const std::string& path = client_->options.unix_socket; !path.empty()) {
        DROVER_TRY(const Address address, unix_address(path));
        addresses_ = {address};
        return Step();
    }
    if (route_.proxy)
        for (const auto& address : numeric_address(route_.to.host, route_.to.port))
            DROVER_CHECK(approve(client_->options, address));
    addresses_ = numeric_address(first().host, first().port);
    if (!addresses_.empty()) return Step();
    DROVER_TRY(lookup_, Lookup::start(first().host, first().port, canceller_));
    state_ = State::LookUp;
    return Step();
}

Step Dialer::look_up() {
    if (!is_ready(lookup_->fd(), POLLIN)) return Wait{lookup_->fd(), POLLIN, deadline_};
    auto found = lookup_->take();
    if (!found) return std::move(found.error()).context(fmt::format("dial tcp: lookup {}", first().host));
    addresses_ = std::move(*found);
    lookup_.reset();
    state_ = State::Connect;
    return Step();
}

// Starts connecting to the next address. Each address gets only a share of the remaining time, so that an
// unresponsive one cannot use up the whole timeout.
Step Dialer::connect() {
    if (next_ == addresses_.size()) return std::move(*failure_);
    const Address& address = addresses_[next_];
    if (!route_.proxy) DROVER_CHECK(approve(client_->options, address));
    const int64_t now = mono_now();
    attempt_until_ =
        now + std::max<int64_t>(0, deadline_ - now) / static_cast<int64_t>(addresses_.size() - next_);
    ++next_;
    UniqueFd fd(::socket(address.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!fd) return Error::from_errno("socket");
    if (::connect(fd.get(), address.get(), address.size) != 0 && errno != EINPROGRESS && errno != EINTR)
        return refused(errno);
    socket_ = Socket(std::move(fd), canceller_);
    state_ = State::Connecting;
    return Step();
}

Step Dialer::connecting() {
    if (!is_ready(socket_.get(), POLLOUT)) {
        if (mono_now() >= attempt_until_) return refused(ETIMEDOUT);
        return Wait{socket_.get(), POLLOUT, attempt_until_};
    }
    int error = 0;
    socklen_t size = sizeof error;
    ::getsockopt(socket_.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    if (error != 0) return refused(error);
    if (addresses_[next_ - 1].storage.ss_family != AF_UNIX) {
        const int on = 1;
        ::setsockopt(socket_.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        keep_alive(socket_.get());
    }
    return connected();
}

Step Dialer::refused(int error) {
    const Address& address = addresses_[next_ - 1];
    const bool is_unix = address.storage.ss_family == AF_UNIX;
    if (!failure_) {
        failure_ =
            unavailable(fmt::format("dial {} {}: {}", is_unix ? "unix" : "tcp", address.text(),
                                    error == ETIMEDOUT ? "i/o timeout" : "connect: " + errno_text(error)));
        if (route_.proxy) failure_ = std::move(*failure_).context(proxy_name());
    }
    state_ = State::Connect;
    return Step();
}

Step Dialer::connected() {
    connection_ = Connection(std::move(socket_));
    if (!route_.tunnel) return secure();
    proxy_request_ = fmt::format("CONNECT {0} HTTP/1.1\r\nHost: {0}\r\nUser-Agent: drover\r\n",
                                 join_host_port(route_.to.host, route_.to.port));
    if (!route_.proxy->user_info.empty())
        proxy_request_ +=
            fmt::format("Proxy-Authorization: Basic {}\r\n", base64_encode(route_.proxy->user_info));
    proxy_request_ += "\r\n";
    proxy_response_.begin("CONNECT");
    state_ = State::WriteProxy;
    return Step();
}

Step Dialer::write_proxy() {
    DROVER_TRY(const IoResult io, connection_.write(proxy_request_));
    if (io.wait_for != 0) return Wait{connection_.fd(), io.wait_for, deadline_};
    proxy_request_.erase(0, io.bytes);
    if (proxy_request_.empty()) state_ = State::ReadProxy;
    return Step();
}

Step Dialer::read_proxy() {
    const auto buffer = proxy_response_.buffer();
    DROVER_TRY(const IoResult io, connection_.read(buffer.data(), buffer.size()));
    if (io.wait_for != 0) return Wait{connection_.fd(), io.wait_for, deadline_};
    if (io.bytes == 0) return unavailable(proxy_name() + ": EOF");
    proxy_response_.add(io.bytes);
    auto complete = proxy_response_.read_head();
    if (!complete) return std::move(complete.error()).context(proxy_name());
    if (!*complete) return Step();
    if (proxy_response_.status() < 200 || proxy_response_.status() > 299)
        return make_error(Code::Unavailable, "{}: status {} to CONNECT {}", proxy_name(),
                          proxy_response_.status(), route_.to.authority())
            .with_retry(Retry{proxy_response_.status() == 429 || proxy_response_.status() >= 500});
    return secure();
}

Step Dialer::secure() {
    state_ = State::Done;
    if (!route_.to.tls) return Step();
    DROVER_TRY(auto tls, client_->tls());
    connection_.start_tls(std::move(tls), route_.to.host, route_.to.authority());
    state_ = State::Handshake;
    return Step();
}

Step Dialer::handshake() {
    DROVER_TRY(const IoResult io, connection_.handshake());
    if (io.wait_for != 0) return Wait{connection_.fd(), io.wait_for, deadline_};
    state_ = State::Done;
    return Step();
}

}  // namespace drover::http
