// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/relay.h"

#include <sys/un.h>

#include <boost/asio/connect.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/host_port.h"
#include "http/byte_relay.h"

namespace drover::agent {
namespace {

using boost::system::error_code;
using AnyStream = boost::asio::generic::stream_protocol;
using LocalStream = boost::asio::local::stream_protocol;

// The maximum number of relayed connections per task. It equals Consul's connection limit per client address.
constexpr size_t kRelayedMax = 200;
constexpr auto kAcceptPause = std::chrono::seconds(1);

// One connection from a task to Consul. Pending I/O handlers keep this object alive.
class RelayedConnection : public std::enable_shared_from_this<RelayedConnection> {
 public:
    RelayedConnection(const Strand& strand, AnyStream::socket task)
        : resolver_(strand), task_(std::move(task)), consul_(strand) {}

    void dial(const std::string& target) {
        constexpr std::string_view kUnix = "unix://";
        if (target.starts_with(kUnix) && target.size() - kUnix.size() < sizeof(sockaddr_un::sun_path))
            return connect({LocalStream::endpoint(target.substr(kUnix.size()))});
        const auto place = parse_host_port(target);
        if (!place) return;
        resolver_.async_resolve(place->host, std::to_string(place->port),
                                [self = shared_from_this()](error_code error, const auto& found) {
                                    std::vector<AnyStream::endpoint> all;
                                    for (const auto& entry : found) all.emplace_back(entry.endpoint());
                                    if (!error && self->task_.is_open()) self->connect(all);
                                });
    }

    void close() {
        error_code ignored;
        task_.close(ignored);
        consul_.close(ignored);
    }

 private:
    using Relay = http::ByteRelay<AnyStream::socket, 8 << 10>;

    void connect(const std::vector<AnyStream::endpoint>& all) {
        boost::asio::async_connect(consul_, all, [self = shared_from_this()](error_code error, const auto&) {
            if (error) return;
            self->copy(self->up_, self->consul_);
            self->copy(self->down_, self->task_);
        });
    }

    void copy(Relay& relay, AnyStream::socket& to) {
        relay.run([self = shared_from_this(), &to](http::RelayEnd end) {
            if (end != http::RelayEnd::Eof) return self->close();
            error_code ignored;
            to.shutdown(AnyStream::socket::shutdown_send, ignored);
        });
    }

    boost::asio::ip::tcp::resolver resolver_;
    AnyStream::socket task_, consul_;
    Relay up_{task_, consul_}, down_{consul_, task_};
};

class ConsulRelay : public std::enable_shared_from_this<ConsulRelay> {
 public:
    ConsulRelay(const Strand& strand, UniqueFd listening, std::function<std::string()> target)
        : strand_(strand), acceptor_(strand), pause_(strand), target_(std::move(target)) {
        error_code error;
        acceptor_.assign(LocalStream(), listening.get(), error);
        if (!error) listening.release();
    }
    ~ConsulRelay() {
        for (const auto& weak : open_)
            if (const auto one = weak.lock()) one->close();
    }

    void accept() {
        acceptor_.async_accept([weak = weak_from_this()](error_code error, LocalStream::socket task) {
            if (const auto self = weak.lock()) self->accepted(error, std::move(task));
        });
    }

 private:
    void accepted(error_code error, LocalStream::socket task) {
        if (error) {  // out of descriptors, most likely
            pause_.expires_after(kAcceptPause);
            return pause_.async_wait([weak = weak_from_this()](error_code) {
                if (const auto self = weak.lock()) self->accept();
            });
        }
        std::erase_if(open_, [](const auto& weak) { return weak.expired(); });
        if (open_.size() < kRelayedMax) {
            const auto one = std::make_shared<RelayedConnection>(strand_, std::move(task));
            open_.push_back(one);
            one->dial(target_());
        }
        accept();
    }

    const Strand strand_;
    LocalStream::acceptor acceptor_;
    boost::asio::steady_timer pause_;
    const std::function<std::string()> target_;
    std::vector<std::weak_ptr<RelayedConnection>> open_;
};

}  // namespace

std::shared_ptr<void> relay_to_consul(const Strand& strand, UniqueFd listening,
                                      std::function<std::string()> target) {
    auto relay = std::make_shared<ConsulRelay>(strand, std::move(listening), std::move(target));
    relay->accept();
    return relay;
}

}  // namespace drover::agent
