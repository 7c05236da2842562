// SPDX-License-Identifier: Apache-2.0
// Once the token arrives, the exec request is dispatched a second time. Its handler, on this agent or
// another, expects a fresh connection: it sends a 101 response and then reads the handshake message. The
// client has already received a 101, so the handler gets one end of a socket pair instead. This file discards
// the handler's 101 at the other end, and then tunnels that end to the client.
#include "api/exec/exec_handshake.h"

#include <fcntl.h>
#include <sys/socket.h>

#include <boost/asio/read.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/steady_timer.hpp>

#include "api/exec/exec_frames.h"
#include "api/exec/tunnel.h"
#include "api/exec/websocket.h"
#include "api/server/services.h"
#include "base/strings.h"

namespace drover::api {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;
using drover::http::Connection;
using drover::http::Socket;
using drover::http::Stream;

// Waits for the token on a WebSocket, then connects the client to the exec handler. Runs on the connection's
// strand.
class TokenWait final : public Upgrade, public ExchangeSink, public std::enable_shared_from_this<TokenWait> {
 public:
    TokenWait(ExchangePtr exchange, std::function<void(const ExchangePtr&)> dispatch)
        : exchange_(std::move(exchange)), dispatch_(std::move(dispatch)) {}

    void start(Stream stream, std::string read_ahead, std::function<void()> ended) override {
        ended_ = std::move(ended);
        timer_.emplace(stream.get_executor());
        ws_.emplace(std::move(stream));
        if (!read_ahead.empty()) return close();  // the client sent data before the upgrade
        close_in(exchange_->services.options.limits.handshake_timeout_ms);
        accept_websocket(*ws_, exchange_->request, [self = shared_from_this()](error_code error) {
            error ? self->close() : self->read_first();
        });
    }

    void close() override {
        auto ended = std::exchange(ended_, nullptr);
        if (!ended) return;
        timer_->cancel();
        if (ws_) ws_->next_layer().close();
        if (near_) near_->close();
        if (cancel_) cancel_->cancel();
        if (auto tunnel = std::move(tunnel_)) tunnel->close();
        if (auto handler = std::move(handler_)) handler->close();
        ended();
    }

    void send(Response response) override {
        post([self = shared_from_this(), response] { self->refuse(response.status, response.body); });
    }
    std::shared_ptr<BodyStream> begin_stream(Response) override {
        send({.status = 500, .body = "the response is not a WebSocket upgrade"});
        return nullptr;
    }
    void upgrade(std::shared_ptr<Upgrade> next) override {
        post([self = shared_from_this(), next] { self->join(next); });
    }
    void post(std::function<void()> job) override { exchange_->post(std::move(job)); }
    std::shared_ptr<void> post_after(int64_t delay_ms, std::function<void()> job) override {
        return exchange_->sink().post_after(delay_ms, std::move(job));
    }
    void abort() override { exchange_->sink().abort(); }

 private:
    void close_in(int64_t wait_ms) {
        timer_->expires_after(std::chrono::milliseconds(wait_ms));
        timer_->async_wait([self = shared_from_this()](error_code error) {
            if (!error && !self->tunnel_) self->close();
        });
    }

    // Reads the first frame by hand, because Beast would buffer bytes of later frames.
    void read_first() {
        if (!ended_) return;
        const auto frame = read_handshake_frame(first_);
        if (!frame) return refuse(400, frame.error().message());
        if (frame->missing == 0) return redispatch(frame->text);
        asio::async_read(ws_->next_layer(), asio::dynamic_buffer(first_),
                         asio::transfer_exactly(frame->missing),
                         [self = shared_from_this()](error_code error, size_t) {
                             error ? self->close() : self->read_first();
                         });
    }

    void redispatch(const std::string& handshake) {
        const auto token = decode_exec_handshake(handshake);
        if (!token) return refuse(400, token.error().message());
        close_in(kBodyTimeoutMs);
        auto request = exchange_->request;
        if (!token->empty()) request.headers["x-nomad-token"] = *token;
        const auto second =
            std::make_shared<Exchange>(std::move(request), exchange_->services, shared_from_this());
        cancel_ = second->cancel;
        dispatch_(second);
    }

    void join(const std::shared_ptr<Upgrade>& handler) {
        if (!ended_) return;
        std::array<int, 2> ends{};
        if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0)
            return refuse(500, Error::from_errno("create a socket pair").message());
        near_.emplace(timer_->get_executor(), Connection(Socket(UniqueFd(ends[0]), nullptr)));
        handler_ = handler;
        handler->start(Stream(timer_->get_executor(), Connection(Socket(UniqueFd(ends[1]), nullptr))), "",
                       [self = shared_from_this()] { self->handler_.reset(); });
        asio::async_read_until(*near_, asio::dynamic_buffer(response_, kHeaderBytesMax), "\r\n\r\n",
                               [self = shared_from_this()](error_code error, size_t head) {
                                   error ? self->refuse(500, "the node did not respond")
                                         : self->on_response(head);
                               });
    }

    // Handles the exec handler's HTTP response, whose header is `head` bytes long. If the status is 101
    // (Switching Protocols), nothing follows the header yet, because the handler first waits for the client's
    // handshake message.
    void on_response(size_t head) {
        if (!ended_) return;
        constexpr size_t kBefore = 9, kStatus = 3;  // offset and length of the status in "HTTP/1.1 101"
        const auto status = parse_int(response_.substr(std::min(head, kBefore), kStatus)).value_or(500);
        if (status != 101)
            return refuse(static_cast<int>(status), response_.size() > head
                                                        ? response_.substr(head)
                                                        : fmt::format("the node returned status {}", status));
        UniqueFd near(::fcntl(near_->fd(), F_DUPFD_CLOEXEC, 0));
        if (!near.valid()) return refuse(500, Error::from_errno("duplicate the socket").message());
        near_.reset();
        timer_->cancel();
        auto client = std::move(ws_->next_layer());
        ws_.reset();
        tunnel_ = make_tunnel(exchange_, Connection(Socket(std::move(near), nullptr)), std::move(first_));
        tunnel_->start(std::move(client), "", [self = shared_from_this()] { self->close(); });
    }

    void refuse(int status, const std::string& text) {
        if (!ended_) return;
        close_in(exchange_->services.options.limits.handshake_timeout_ms);
        ws_->async_close(reason_to_close(status != 500, text),
                         [self = shared_from_this()](error_code) { self->close(); });
    }

    const ExchangePtr exchange_;  // the original request; holding it keeps it counted as active
    const std::function<void(const ExchangePtr&)> dispatch_;
    std::function<void()> ended_;
    std::optional<asio::steady_timer> timer_;
    std::optional<WebSocket> ws_;  // reset when the tunnel takes over
    std::optional<Stream> near_;   // our end of the socket pair, until the tunnel takes over
    std::string first_;            // raw bytes of the client's first frame
    std::string response_;
    std::shared_ptr<ports::CancelToken> cancel_;  // cancels the request that redispatch() created
    std::shared_ptr<Upgrade> handler_;
    std::shared_ptr<Upgrade> tunnel_;
};

}  // namespace

bool has_deferred_token(const Request& request) {
    return request.wants_websocket() && !request.header("sec-websocket-key").empty() &&
           request.same_origin() && request.flag("ws_handshake").value_or(false) && token_of(request).empty();
}

void await_token(const ExchangePtr& exchange, std::function<void(const ExchangePtr&)> dispatch) {
    exchange->upgrade(std::make_shared<TokenWait>(exchange, std::move(dispatch)));
}

}  // namespace drover::api
