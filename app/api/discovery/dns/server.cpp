// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/dns/server.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <atomic>
#include <mutex>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "api/discovery/dns/message.h"
#include "api/discovery/limits.h"
#include "base/contain.h"
#include "base/log.h"
#include "base/throttled_log.h"

namespace drover::discovery::dns {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;
using boost::system::error_code;

// State shared with connections, which may outlive the server.
struct Shared {
    Server::Answer answer;
    std::atomic<size_t> connections{0};
    std::mutex mutex;  // guards `warnings`
    ThrottledLog warnings{"discovery"};

    void warn(std::string_view reason, const asio::ip::address& from) {
        const std::lock_guard lock(mutex);
        warnings.warn(reason, from.to_string());
    }

    // Returns the response, or "" if the query gets none.
    std::string respond(std::string_view query, Transport transport, const asio::ip::address& from) {
        constexpr size_t kRcodeByte = 3;
        std::string response = contain("a DNS query", [&] { return answer(query, transport); }).value_or("");
        if (response.size() <= kRcodeByte || static_cast<Rcode>(response[kRcodeByte] & 0xf) == Rcode::FormErr)
            warn("malformed DNS query", from);
        return response;
    }
};

// A TCP connection. Handles length-prefixed queries one at a time.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
    Connection(tcp::socket socket, std::shared_ptr<Shared> shared)
        : socket_(std::move(socket)), timer_(socket_.get_executor()), shared_(std::move(shared)) {
        ++shared_->connections;
    }
    ~Connection() { --shared_->connections; }

    void read_length() {
        timer_.expires_after(std::chrono::nanoseconds(kTcpIdleNs));
        timer_.async_wait([weak = weak_from_this()](error_code error) {
            if (auto self = weak.lock(); self && !error) self->close();
        });
        asio::async_read(socket_, asio::buffer(length_),
                         [self = shared_from_this()](error_code error, size_t) {
                             if (error) return self->close();
                             self->question_.resize(size_t{self->length_[0]} << 8 | self->length_[1]);
                             self->read_question();
                         });
    }

 private:
    void read_question() {
        asio::async_read(socket_, asio::buffer(question_),
                         [self = shared_from_this()](error_code error, size_t) {
                             if (error) return self->close();
                             self->write();
                         });
    }
    void write() {
        error_code gone;
        const auto answer =
            shared_->respond(question_, Transport::Tcp, socket_.remote_endpoint(gone).address());
        if (answer.empty()) return close();
        out_ = {static_cast<char>(answer.size() >> 8 & 0xff), static_cast<char>(answer.size() & 0xff)};
        out_ += answer;
        asio::async_write(socket_, asio::buffer(out_), [self = shared_from_this()](error_code error, size_t) {
            if (error) return self->close();
            self->read_length();
        });
    }
    void close() {
        error_code ignored;
        socket_.close(ignored);
        timer_.cancel();
    }

    tcp::socket socket_;
    asio::steady_timer timer_;
    std::shared_ptr<Shared> shared_;
    std::array<uint8_t, 2> length_{};
    std::string question_;
    std::string out_;
};

}  // namespace

class Server::Impl {
 public:
    explicit Impl(asio::io_context& io)
        : io_(io), udp_(asio::make_strand(io)), tcp_(asio::make_strand(io)), retry_(io) {}

    Status listen(const HostPort& address);
    void serve(Answer answer) {
        shared_->answer = std::move(answer);
        wait_for_packets();
        accept();
    }
    uint16_t port_ = 0;

 private:
    error_code bind(const asio::ip::address& ip, uint16_t port);
    void wait_for_packets();
    bool answer_packet();
    void accept();

    asio::io_context& io_;
    udp::socket udp_;
    tcp::acceptor tcp_;
    asio::steady_timer retry_;
    const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
    std::array<char, kUdpBytesPlain * 2> packet_{};  // larger than any valid query
};

Status Server::Impl::listen(const HostPort& address) {
    const auto text = join_host_port(address.host, address.port);
    error_code error;
    auto ip = asio::ip::make_address(address.host, error);
    if (error) {  // not an IP address, so resolve it
        const auto found = tcp::resolver(io_).resolve(address.host, "", error);
        if (error) return make_error(Code::InvalidArgument, "DNS address {}: {}", text, error.message());
        ip = found.begin()->endpoint().address();
    }
    // An ephemeral TCP port may be in use for UDP, so try several.
    for (int attempt = address.port == 0 ? 20 : 1; attempt > 0; --attempt)
        if (error = bind(ip, static_cast<uint16_t>(address.port)); !error) return {};
    return make_error(error == asio::error::address_in_use ? Code::AlreadyExists : Code::Unavailable,
                      "listen on {} for DNS: {}", text, error.message());
}

error_code Server::Impl::bind(const asio::ip::address& ip, uint16_t port) {
    error_code error, ignored;
    udp_.close(ignored);
    tcp_.close(ignored);
    const tcp::endpoint stream(ip, port);
    if (tcp_.open(stream.protocol(), error); error) return error;
    tcp_.set_option(asio::socket_base::reuse_address(true), ignored);
    if (ip.is_v6()) tcp_.set_option(asio::ip::v6_only(false), ignored);
    if (tcp_.bind(stream, error); error) return error;
    if (tcp_.listen(asio::socket_base::max_listen_connections, error); error) return error;
    port_ = tcp_.local_endpoint(error).port();
    const udp::endpoint packets(ip, port_);
    if (udp_.open(packets.protocol(), error); error) return error;
    if (ip.is_v6()) udp_.set_option(asio::ip::v6_only(false), ignored);
    // On a multihomed host, replies must come from the address that the query was sent to.
    const int on = 1;
    ::setsockopt(udp_.native_handle(), IPPROTO_IP, IP_PKTINFO, &on, sizeof on);
    if (ip.is_v6()) ::setsockopt(udp_.native_handle(), IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on);
    udp_.bind(packets, error);
    return error;
}

void Server::Impl::wait_for_packets() {
    udp_.async_wait(asio::socket_base::wait_read, [this](error_code error) {
        if (error) return;
        for (int i = 0; i < kUdpBatch && answer_packet(); ++i) {
        }
        wait_for_packets();
    });
}

// Handles one packet, and returns false if none is waiting. Send errors are ignored.
bool Server::Impl::answer_packet() {
    udp::endpoint peer;
    alignas(cmsghdr) std::array<char, 256> control{};
    iovec bytes{packet_.data(), packet_.size()};
    msghdr message{};
    message.msg_name = peer.data();
    message.msg_namelen = static_cast<socklen_t>(peer.capacity());
    message.msg_iov = &bytes;
    message.msg_iovlen = 1;
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    const auto size = ::recvmsg(udp_.native_handle(), &message, MSG_DONTWAIT);
    if (size < 0) return errno != EAGAIN && errno != EWOULDBLOCK;
    if ((message.msg_flags & MSG_TRUNC) != 0) {
        shared_->warn(fmt::format("the DNS query exceeds {} bytes", packet_.size()), peer.address());
        return true;
    }
    auto answer =
        shared_->respond({packet_.data(), static_cast<size_t>(size)}, Transport::Udp, peer.address());
    if (answer.empty()) return true;
    // Reuse the query's packet info to set the source address, but let the kernel choose the interface.
    for (auto* part = CMSG_FIRSTHDR(&message); part != nullptr; part = CMSG_NXTHDR(&message, part)) {
        if (part->cmsg_level == IPPROTO_IP && part->cmsg_type == IP_PKTINFO)
            reinterpret_cast<in_pktinfo*>(CMSG_DATA(part))->ipi_ifindex = 0;
    }
    bytes = {answer.data(), answer.size()};
    message.msg_flags = 0;
    (void)::sendmsg(udp_.native_handle(), &message, MSG_DONTWAIT | MSG_NOSIGNAL);
    return true;
}

void Server::Impl::accept() {
    tcp_.async_accept(asio::make_strand(io_), [this](error_code error, tcp::socket socket) {
        if (error == asio::error::operation_aborted) return;
        if (error) {  // probably out of descriptors, so retry later
            log::warn("discovery", "failed to accept a connection for DNS", {{"error", error.message()}});
            retry_.expires_after(std::chrono::milliseconds(100));
            return retry_.async_wait([this](error_code stopped) {
                if (!stopped) accept();
            });
        }
        if (shared_->connections < kTcpConnectionsMax)
            std::make_shared<Connection>(std::move(socket), shared_)->read_length();
        accept();
    });
}

Result<std::unique_ptr<Server>> Server::listen(asio::io_context& io, const HostPort& address) {
    auto impl = std::make_unique<Impl>(io);
    DROVER_CHECK(impl->listen(address));
    return std::unique_ptr<Server>(new Server(std::move(impl)));
}

Server::Server(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Server::~Server() = default;
uint16_t Server::port() const {
    return impl_->port_;
}
void Server::serve(Answer answer) {
    impl_->serve(std::move(answer));
}

}  // namespace drover::discovery::dns
