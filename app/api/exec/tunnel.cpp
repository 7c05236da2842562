// SPDX-License-Identifier: Apache-2.0
#include "api/exec/tunnel.h"

#include <boost/asio/steady_timer.hpp>

#include "api/server/hangup.h"
#include "base/strings.h"
#include "http/byte_relay.h"
#include "http/stream.h"

namespace drover::api {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;
using drover::http::Connection;
using drover::http::RelayEnd;
using drover::http::Stream;

constexpr int kIdleMax = 4;  // looks at a client that has everything and does not close

// On the session's strand.
class Tunnel final : public Upgrade, public std::enable_shared_from_this<Tunnel> {
 public:
    Tunnel(ExchangePtr exchange, Connection peer, std::string first, std::string fallback)
        : exchange_(std::move(exchange)),
          peer_(std::move(peer)),
          first_(std::move(first)),
          fallback_(std::move(fallback)) {}

    void start(Stream client, std::string read_ahead, std::function<void()> ended) override {
        ended_ = std::move(ended);
        timer_.emplace(client.get_executor());
        client_.emplace(std::move(client));
        node_.emplace(timer_->get_executor(), std::move(peer_));
        inward_.emplace(*client_, *node_);
        outward_.emplace(*node_, *client_);
        first_ += read_ahead;
        inward_->write_and_run(asio::buffer(first_), then(&Tunnel::inward_ended));
        node_->async_read_some(outward_->buffer(), [self = shared_from_this()](error_code error, size_t got) {
            if (!self->ended_) return;
            if (error && !self->fallback_.empty())
                return self->note_answer(
                    asio::buffer_copy(self->outward_->buffer(), asio::buffer(self->fallback_)));
            if (error == asio::error::eof) return self->outward_ended(RelayEnd::Eof);
            error ? self->close() : self->note_answer(got);
        });
        watch();
    }

    void close() override {
        auto ended = std::exchange(ended_, nullptr);
        if (!ended) return;
        timer_->cancel();
        client_->close();
        node_->close();
        ended();
    }

 private:
    using Relay = drover::http::ByteRelay<Stream, 32 << 10>;

    Relay::Done then(void (Tunnel::*next)(RelayEnd)) {
        return [self = shared_from_this(), next](RelayEnd end) {
            if (self->ended_) (self.get()->*next)(end);
        };
    }

    // Its first bytes are "HTTP/1.1 200".
    void note_answer(size_t got) {
        constexpr size_t kBefore = 9, kStatus = 3;
        const std::string_view bytes(static_cast<const char*>(outward_->buffer().data()), got);
        const auto text = bytes.substr(std::min(got, kBefore), kStatus);
        exchange_->note_answer(static_cast<int>(parse_int(text).value_or(502)),
                               [self = shared_from_this(), bytes](const Status& written) {
                                   self->exchange_->post([self, bytes, may = written.has_value()] {
                                       if (!self->ended_) return;
                                       if (!may) return self->close();
                                       self->outward_->write_and_run(asio::buffer(bytes),
                                                                     self->then(&Tunnel::outward_ended));
                                   });
                               });
    }

    // Closing the client's side at once would reset it while input comes in, and it would lose what it has
    // not read.
    void outward_ended(RelayEnd end) {
        if (end != RelayEnd::Eof) return close();
        node_eof_ = true;
        client_->finish_writing();
        client_eof_ ? close() : inward_->discard();
    }

    void inward_ended(RelayEnd end) {
        if (end == RelayEnd::ReadFailed) return close();
        if (end == RelayEnd::WriteFailed) {  // the node's last bytes are still to come
            inward_->discard();
            return inward_->run(then(&Tunnel::inward_ended));
        }
        client_eof_ = true;
        node_->finish_writing();
        if (node_eof_) close();
    }

    // A side whose bytes cannot be passed on is not read from, so its end must be looked for.
    void watch() {
        timer_->expires_after(kHangupInterval);
        timer_->async_wait([self = shared_from_this()](error_code error) {
            if (error || !self->ended_) return;
            const int client = self->client_->fd();
            // Only the client's end counts: what the node has sent last must still reach the client.
            if (self->inward_->writing() && hung_up(client)) return self->close();
            self->idle_ = self->node_eof_ && all_sent(client) ? self->idle_ + 1 : 0;
            if (self->idle_ > kIdleMax) return self->close();
            self->watch();
        });
    }

    const ExchangePtr exchange_;  // held: counts as under way
    Connection peer_;
    std::string first_;
    const std::string fallback_;
    std::function<void()> ended_;
    std::optional<asio::steady_timer> timer_;
    std::optional<Stream> client_, node_;
    std::optional<Relay> inward_;   // client to node
    std::optional<Relay> outward_;  // node to client
    bool client_eof_ = false, node_eof_ = false;
    int idle_ = 0;  // looks since the client has everything
};

}  // namespace

std::shared_ptr<Upgrade> make_tunnel(ExchangePtr exchange, Connection peer, std::string first,
                                     std::string fallback) {
    return std::make_shared<Tunnel>(std::move(exchange), std::move(peer), std::move(first),
                                    std::move(fallback));
}

}  // namespace drover::api
