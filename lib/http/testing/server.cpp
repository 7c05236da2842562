// SPDX-License-Identifier: Apache-2.0
#include "http/testing/server.h"

#include <arpa/inet.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <csignal>

#include "base/strings.h"

namespace drover::http::testing {
namespace {

UniqueFd listen_on_loopback(int backlog, uint16_t& port) {
    UniqueFd fd(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in where{};
    where.sin_family = AF_INET;
    where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof where;
    auto* address = reinterpret_cast<sockaddr*>(&where);
    DROVER_ASSERT(::bind(fd.get(), address, size) == 0 && ::listen(fd.get(), backlog) == 0 &&
                  ::getsockname(fd.get(), address, &size) == 0);
    port = ntohs(where.sin_port);
    return fd;
}

UniqueFd connect_to(uint16_t port, int flags) {
    UniqueFd fd(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | flags, 0));
    sockaddr_in where{};
    where.sin_family = AF_INET;
    where.sin_port = htons(port);
    where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (::connect(fd.get(), reinterpret_cast<sockaddr*>(&where), sizeof where) != 0 && errno != EINPROGRESS)
        fd.reset();
    return fd;
}

SSL_CTX* make_tls(const Certificate& certificate, const std::string& client_ca) {
    SSL_CTX* context = SSL_CTX_new(TLS_server_method());
    BIO* in = BIO_new_mem_buf(certificate.pem.data(), static_cast<int>(certificate.pem.size()));
    X509* own = PEM_read_bio_X509(in, nullptr, nullptr, nullptr);
    BIO_free(in);
    in = BIO_new_mem_buf(certificate.key_pem.data(), static_cast<int>(certificate.key_pem.size()));
    EVP_PKEY* key = PEM_read_bio_PrivateKey(in, nullptr, nullptr, nullptr);
    BIO_free(in);
    DROVER_ASSERT(SSL_CTX_use_certificate(context, own) == 1 && SSL_CTX_use_PrivateKey(context, key) == 1);
    X509_free(own);
    EVP_PKEY_free(key);
    if (client_ca.empty()) return context;
    in = BIO_new_mem_buf(client_ca.data(), static_cast<int>(client_ca.size()));
    X509* ca = PEM_read_bio_X509(in, nullptr, nullptr, nullptr);
    BIO_free(in);
    X509_STORE_add_cert(SSL_CTX_get_cert_store(context), ca);
    X509_free(ca);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
    return context;
}

}  // namespace

Peer::Peer(UniqueFd fd, ssl_ctx_st* tls) : fd_(std::move(fd)) {
    if (!tls) return;
    ssl_ = SSL_new(tls);
    SSL_set_fd(ssl_, fd_.get());
    SSL_set_accept_state(ssl_);
}

Peer::~Peer() {
    if (ssl_) SSL_shutdown(ssl_);  // says that this is the end, unless interrupt() came before
    SSL_free(ssl_);
}

std::string Peer::read() {
    if (!input_.empty()) return std::exchange(input_, "");
    std::string piece(16 << 10, '\0');
    const auto got = ssl_ ? SSL_read(ssl_, piece.data(), static_cast<int>(piece.size()))
                          : ::recv(fd_.get(), piece.data(), piece.size(), 0);
    piece.resize(static_cast<size_t>(std::max<ssize_t>(0, got)));
    good_ = good_ && got > 0;
    return piece;
}

std::string Peer::read_request() {
    std::string request = read();
    size_t end = 0;
    while ((end = request.find("\r\n\r\n")) == request.npos) {
        const std::string more = read();
        if (more.empty()) return "";
        request += more;
    }
    const std::string head = to_lower(request.substr(0, end));
    size_t length = end + 4;
    if (const size_t at = head.find("content-length: "); at != head.npos)
        length += static_cast<size_t>(std::atoll(head.c_str() + at + 16));
    while (request.size() < length) {
        const std::string more = read();
        if (more.empty()) return "";
        request += more;
    }
    input_ = request.substr(length);
    return request.substr(0, length);
}

void Peer::write(std::string_view bytes) {
    while (!bytes.empty() && good_) {
        const auto sent = ssl_ ? SSL_write(ssl_, bytes.data(), static_cast<int>(bytes.size()))
                               : ::send(fd_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
        good_ = sent > 0;
        if (good_) bytes.remove_prefix(static_cast<size_t>(sent));
    }
}

void Peer::answer(std::string_view body, std::string_view status, std::string_view headers) {
    write(fmt::format("HTTP/1.1 {}\r\nContent-Length: {}\r\n{}\r\n{}", status, body.size(), headers, body));
}

void Peer::relay(uint16_t port) {
    Peer there(connect_to(port, 0), nullptr);
    while (good_ && there.good_) {
        pollfd both[2] = {{fd_.get(), POLLIN, 0}, {there.fd_.get(), POLLIN, 0}};
        const bool waiting = !input_.empty() || (ssl_ && SSL_pending(ssl_) > 0);
        ::poll(both, 2, waiting ? 0 : -1);
        if (waiting || both[0].revents) there.write(read());
        if (both[1].revents) write(there.read());
    }
}

void Peer::interrupt() {
    ::shutdown(fd_.get(), SHUT_RDWR);
}

Server::Server(Talk talk, Options options) : talk_(std::move(talk)), options_(std::move(options)) {
    std::signal(SIGPIPE, SIG_IGN);  // SSL_write
    if (options_.tls) tls_ = make_tls(*options_.tls, options_.client_ca);
    if (options_.unix_socket.empty()) {
        listener_ = listen_on_loopback(1024, port_);
    } else {
        sockaddr_un where{};
        where.sun_family = AF_UNIX;
        options_.unix_socket.copy(where.sun_path, sizeof where.sun_path - 1);
        listener_.reset(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
        DROVER_ASSERT(::bind(listener_.get(), reinterpret_cast<sockaddr*>(&where), sizeof where) == 0 &&
                      ::listen(listener_.get(), 16) == 0);
    }
    thread_ = std::thread([this] { accept(); });
}

Server::~Server() {
    ::shutdown(listener_.get(), SHUT_RDWR);
    thread_.join();
    {
        std::lock_guard lock(mutex_);
        for (auto& peer : peers_)
            if (peer) peer->interrupt();
    }
    for (auto& talk : talks_) talk.join();
    SSL_CTX_free(tls_);
}

std::string Server::url(std::string_view path, std::string_view host) const {
    return fmt::format("{}://{}:{}{}", tls_ ? "https" : "http", host, port_, path);
}

void Server::accept() {
    for (int fd; (fd = ::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)) >= 0;) {
        ++connections_;
        std::lock_guard lock(mutex_);
        auto& peer = peers_.emplace_back(std::make_unique<Peer>(UniqueFd(fd), tls_));
        talks_.emplace_back([this, &peer] {
            talk_(*peer);
            std::lock_guard ended(mutex_);
            peer.reset();
        });
    }
}

UnresponsiveServer::UnresponsiveServer() : listener_(listen_on_loopback(0, port_)) {
    // The queue holds one more than it was asked for.
    for (int i = 0; i < 3; ++i) waiting_.push_back(connect_to(port_, SOCK_NONBLOCK));
}

}  // namespace drover::http::testing
