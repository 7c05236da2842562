// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/step_channel.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>

#include <cstring>

#include "base/clock.h"
#include "base/files.h"
#include "base/hex.h"
#include "base/host_port.h"

namespace drover::cli::slurm {
namespace {

constexpr size_t kFrameBytesMax = 16u << 20;
constexpr int kHandshakeSeconds = 10;
using FrameHead = std::array<uint32_t, 3>;  // type, number and size, in network byte order

unsigned copy_key(SSL* tls, const char* /*identity*/, unsigned char* out, unsigned room) {
    const auto* key = static_cast<const std::string*>(SSL_get_ex_data(tls, 0));
    if (key == nullptr || key->size() > room) return 0;
    std::ranges::copy(*key, out);
    return static_cast<unsigned>(key->size());
}

unsigned offer_key(SSL* tls, const char* /*hint*/, char* identity, unsigned identity_room, unsigned char* out,
                   unsigned room) {
    std::snprintf(identity, identity_room, "step");
    return copy_key(tls, identity, out, room);
}

using Addresses = std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)>;

Result<Addresses> numeric_address(const std::string& host, const std::string& port) {
    addrinfo hints{}, *found = nullptr;
    hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    hints.ai_socktype = SOCK_STREAM;
    if (::getaddrinfo(host.c_str(), port.c_str(), &hints, &found) != 0)
        return make_error(Code::InvalidArgument, "invalid address {:?} or port {:?}", host, port);
    return Addresses(found, ::freeaddrinfo);
}

void set_socket_option(const UniqueFd& socket, int level, int name, int value) {
    ::setsockopt(socket.get(), level, name, &value, sizeof value);
}

}  // namespace

Result<std::string> new_step_key() {
    std::array<unsigned char, 24> bytes{};
    if (RAND_bytes(bytes.data(), bytes.size()) != 1)
        return Error(Code::Internal, "no random numbers are available");
    return hex(std::string(bytes.begin(), bytes.end()));
}

StepChannel::StepChannel(UniqueFd socket) : socket_(std::move(socket)) {
    if (!set_nonblocking(socket_.get())) socket_.reset();
    set_socket_option(socket_, IPPROTO_TCP, TCP_NODELAY, 1);
    // Keeps idle connections in firewalls' tables, and outlasts a partition of 15 minutes.
    set_socket_option(socket_, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_socket_option(socket_, IPPROTO_TCP, TCP_KEEPIDLE, 300);
    set_socket_option(socket_, IPPROTO_TCP, TCP_KEEPINTVL, 100);
}

Status StepChannel::secure(Side side, std::string key) {
    if (key.empty())
        return Error(Code::FailedPrecondition, "the run has lost its private environment: submit it again");
    const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
    tls_.reset(SSL_new(context.get()), SSL_free);
    SSL* const tls = tls_.get();
    if (tls == nullptr || SSL_set_min_proto_version(tls, TLS1_3_VERSION) != 1 ||
        SSL_set_ciphersuites(tls, "TLS_AES_128_GCM_SHA256") != 1 || SSL_set_fd(tls, socket_.get()) != 1)
        return Error(Code::Internal, "cannot set up TLS");
    SSL_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_set_num_tickets(tls, 0);
    SSL_set_ex_data(tls, 0, &key);
    if (side == Side::Server) {
        SSL_set_psk_server_callback(tls, copy_key);
        SSL_set_accept_state(tls);
    } else {
        SSL_set_psk_client_callback(tls, offer_key);
        SSL_set_verify(tls, SSL_VERIFY_PEER,
                       nullptr);  // no authority is trusted, so only the key is accepted
        SSL_set_connect_state(tls);
    }
    const int64_t deadline = mono_now() + kHandshakeSeconds * kSecond;
    int result = 0;
    ERR_clear_error();
    while (is_open() && mono_now() < deadline && (result = SSL_do_handshake(tls)) != 1) {
        moved(result);
        if (auto entry = wait_entry(); is_open()) ::poll(&entry, 1, 100);
    }
    SSL_set_ex_data(tls, 0, nullptr);
    if (result == 1) return {};
    socket_.reset();
    return Error(Code::Unavailable, "the TLS handshake failed");
}

void StepChannel::send(const Frame& frame) {
    if (!is_open()) return;
    const FrameHead head = {htonl(static_cast<uint32_t>(frame.type)), htonl(frame.number),
                            htonl(static_cast<uint32_t>(frame.data.size()))};
    const auto bytes = std::bit_cast<std::array<char, sizeof head>>(head);
    out_.append(bytes.begin(), bytes.end()).append(frame.data);
}

std::optional<Frame> StepChannel::receive() {
    FrameHead head{};
    if (in_.size() < sizeof head) return std::nullopt;
    std::memcpy(head.data(), in_.data(), sizeof head);
    const size_t size = ntohl(head[2]);
    if (size > kFrameBytesMax) socket_.reset();
    if (in_.size() < sizeof head + size) return std::nullopt;
    Frame frame{static_cast<FrameType>(ntohl(head[0])), ntohl(head[1]), in_.substr(sizeof head, size)};
    in_.erase(0, sizeof head + size);
    return frame;
}

pollfd StepChannel::wait_entry() const {
    return {socket_.get(), static_cast<int16_t>(out_.empty() ? POLLIN : POLLIN | POLLOUT), 0};
}

size_t StepChannel::moved(ssize_t result) {
    if (result > 0) return static_cast<size_t>(result);
    const int error = tls_ ? SSL_get_error(tls_.get(), static_cast<int>(result)) : 0;
    if (tls_ ? error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE : result == 0 || errno != EAGAIN)
        socket_.reset();
    ERR_clear_error();
    return 0;
}

void StepChannel::transfer() {
    if (!is_open()) return;
    std::array<char, 64u << 10>
        buffer{};  // holds a whole TLS record, so that nothing stays hidden from poll()
    const int fd = socket_.get();
    in_.append(buffer.data(), moved(tls_ ? SSL_read(tls_.get(), buffer.data(), buffer.size())
                                         : ::read(fd, buffer.data(), buffer.size())));
    if (!is_open() || out_.empty()) return;
    out_.erase(0, moved(tls_ ? SSL_write(tls_.get(), out_.data(), static_cast<int>(out_.size()))
                             : ::send(fd, out_.data(), out_.size(), MSG_NOSIGNAL)));
}

Result<UniqueFd> connect_to_member(const std::string& address) {
    DROVER_TRY(const auto parsed, parse_host_port(address));
    DROVER_TRY(const auto target, numeric_address(parsed.host, std::to_string(parsed.port)));
    UniqueFd socket(::socket(target->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    set_socket_option(socket, IPPROTO_TCP, TCP_SYNCNT, 2);
    if (::connect(socket.get(), target->ai_addr, target->ai_addrlen) != 0)
        return Error::from_errno("connect to " + address);
    return socket;
}

Result<UniqueFd> listen_for_steps(const std::string& port) {
    for (const char* any : {"::", "0.0.0.0"}) {
        DROVER_TRY(const auto own, numeric_address(any, port));
        UniqueFd socket(::socket(own->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
        set_socket_option(socket, SOL_SOCKET, SO_REUSEADDR, 1);
        set_socket_option(socket, IPPROTO_IPV6, IPV6_V6ONLY, 0);
        if (::bind(socket.get(), own->ai_addr, own->ai_addrlen) == 0 &&
            ::listen(socket.get(), SOMAXCONN) == 0)
            return socket;
    }
    return Error::from_errno("listen on port " + port);
}

}  // namespace drover::cli::slurm
