// SPDX-License-Identifier: Apache-2.0
#include "api/exec/tunnel.h"

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>

#include "api/server/hangup.h"
#include "base/strings.h"
#include "http/stream.h"

namespace drover::api {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;
using drover::http::Connection;
using drover::http::Stream;

constexpr int kIdleMax = 4;  // looks at a client that has everything and does not close

// On the session's strand.
class Tunnel final : public Upgrade, public std::enable_shared_from_this<Tunnel> {
 public:
    Tunnel(ExchangePtr exchange, Connection peer, std::string first)
        : exchange_(std::move(exchange)), peer_(std::move(peer)), first_(std::move(first)) {}

    void start(Stream client, std::string read_ahead, std::function<void()> ended) override {
        ended_ = std::move(ended);
        timer_.emplace(client.get_executor());
        inward_.from.emplace(std::move(client));
        outward_.from.emplace(timer_->get_executor(), std::move(peer_));
        inward_.to = &*outward_.from;
        outward_.to = &*inward_.from;
        first_ += read_ahead;
        inward_.writing = true;
        asio::async_write(*inward_.to, asio::buffer(first_),
                          [self = shared_from_this()](error_code failed, size_t) {
                              self->inward_.writing = false;
                              if (failed) return self->close();  // nothing was asked
                              self->pump(self->inward_);
                          });
        pump(outward_);
        watch();
    }

    void close() override {
        auto ended = std::exchange(ended_, nullptr);
        if (!ended) return;
        timer_->cancel();
        for (auto* way : {&inward_, &outward_})
            if (way->from) way->from->close();
        ended();
    }

 private:
    struct Way {
        std::optional<Stream> from;
        Stream* to = nullptr;
        bool writing = false;
        bool over = false;   // `from` has said all
        bool blind = false;  // `to` takes no more: what comes is read and dropped
        std::array<char, 32 << 10> buffer;
    };

    void pump(Way& way) {
        if (!ended_) return;
        way.from->async_read_some(
            asio::buffer(way.buffer), [self = shared_from_this(), &way](error_code error, size_t got) {
                if (!self->ended_) return;
                if (error == asio::error::eof) return self->pass_end(way);
                if (error) return self->close();
                if (way.blind) return self->pump(way);
                if (&way == &self->outward_ && !std::exchange(self->answered_, true))
                    return self->note_answer(got);
                self->pass_on(way, got);
            });
    }

    void pass_on(Way& way, size_t got) {
        way.writing = true;
        asio::async_write(*way.to, asio::buffer(way.buffer.data(), got),
                          [self = shared_from_this(), &way](error_code failed, size_t) {
                              way.writing = false;
                              if (failed && &way == &self->outward_) return self->close();
                              way.blind = way.blind || failed;  // the node's last bytes are still to come
                              self->pump(way);
                          });
    }

    // Its first bytes are "HTTP/1.1 200".
    void note_answer(size_t got) {
        constexpr size_t kBefore = 9, kStatus = 3;
        const auto text =
            std::string_view(outward_.buffer.data(), got).substr(std::min(got, kBefore), kStatus);
        exchange_->note_answer(static_cast<int>(parse_int(text).value_or(502)),
                               [self = shared_from_this(), got](const Status& written) {
                                   self->exchange_->post([self, got, may = written.has_value()] {
                                       if (!self->ended_) return;
                                       may ? self->pass_on(self->outward_, got) : self->close();
                                   });
                               });
    }

    // Closing the client's side at once would reset it while input comes in, and it would lose what it has not read.
    void pass_end(Way& way) {
        way.over = true;
        way.to->finish_writing();
        if (inward_.over && outward_.over) return close();
        if (&way == &outward_) inward_.blind = true;
    }

    // A side whose bytes cannot be passed on is not read from, so its end must be looked for.
    void watch() {
        timer_->expires_after(kHangupInterval);
        timer_->async_wait([self = shared_from_this()](error_code error) {
            if (error || !self->ended_) return;
            const int client = self->inward_.from->fd();
            // Only the client's end counts: what the node has sent last must still reach the client.
            if (self->inward_.writing && hung_up(client)) return self->close();
            self->idle_ = self->outward_.over && all_sent(client) ? self->idle_ + 1 : 0;
            if (self->idle_ > kIdleMax) return self->close();
            self->watch();
        });
    }

    const ExchangePtr exchange_;  // held: counts as under way
    Connection peer_;
    std::string first_;
    std::function<void()> ended_;
    std::optional<asio::steady_timer> timer_;
    Way inward_;   // client to node
    Way outward_;  // node to client
    bool answered_ = false;  // the node has begun to
    int idle_ = 0;  // looks since the client has everything
};

}  // namespace

std::shared_ptr<Upgrade> make_tunnel(ExchangePtr exchange, Connection peer, std::string first) {
    return std::make_shared<Tunnel>(std::move(exchange), std::move(peer), std::move(first));
}

}  // namespace drover::api
