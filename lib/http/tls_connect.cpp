// SPDX-License-Identifier: Apache-2.0
#include "http/tls_connect.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>

#include "base/clock.h"
#include "base/host_port.h"
#include "http/socket_bio.h"
#include "http/tls_client.h"
#include "http/wait.h"
#include "tls/certificate.h"

namespace drover::http {
namespace {

class ClientTlsTransport final : public Transport {
 public:
    explicit ClientTlsTransport(std::string address) : address_(std::move(address)) {}

    Status attach(int fd, const TlsOptions& options) {
        DROVER_TRY(const auto server, parse_host_port(address_));
        DROVER_TRY(auto certificates, TlsContext::create(options));
        if (context_ && client_.attach(context_.get(), std::move(certificates), server.host))
            ssl_.reset(SSL_new(context_.get()));
        if (!ssl_) return make_error(Code::Internal, "cannot set up TLS: {}", tls::take_error());
        BIO* const bio = make_socket_bio(fd);
        SSL_set_bio(ssl_.get(), bio, bio);
        SSL_set_connect_state(ssl_.get());
        return {};
    }
    Result<IoResult> handshake() {
        auto step = run([this](size_t& /*bytes*/) { return SSL_do_handshake(ssl_.get()); });
        if (step && step->wait_for == 0 && SSL_is_init_finished(ssl_.get()) == 0) return unexpected_end();
        return step;
    }
    Result<IoResult> read(char* to, size_t size) override {
        return run([&](size_t& bytes) { return SSL_read_ex(ssl_.get(), to, size, &bytes); });
    }
    Result<IoResult> write(std::string_view data) override {
        return run([&](size_t& bytes) { return SSL_write_ex(ssl_.get(), data.data(), data.size(), &bytes); });
    }

 private:
    static Error unexpected_end() { return to_error({.cause = Cause::Closed, .detail = "unexpected EOF"}); }

    template <class Operation>
    Result<IoResult> run(const Operation& operation) {
        const std::lock_guard lock(mutex_);
        ERR_clear_error();
        size_t bytes = 0;
        const int outcome = SSL_get_error(ssl_.get(), operation(bytes));
        if (outcome == SSL_ERROR_NONE || outcome == SSL_ERROR_ZERO_RETURN) return IoResult{bytes, 0};
        if (outcome == SSL_ERROR_WANT_READ) return IoResult{0, POLLIN};
        if (outcome == SSL_ERROR_WANT_WRITE) return IoResult{0, POLLOUT};
        const std::string reason = tls::take_error();
        if (outcome == SSL_ERROR_SYSCALL) return unexpected_end();
        const Failure& known = client_.failure();
        if (known.cause != Cause::None) return to_error({known.cause, address_, known.detail});
        return to_error({Cause::Handshake, address_, reason});
    }

    const std::string address_;
    std::mutex mutex_;
    TlsClient client_;  // must outlive the OpenSSL objects
    const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context_{SSL_CTX_new(TLS_client_method()),
                                                                     SSL_CTX_free};
    std::unique_ptr<SSL, decltype(&SSL_free)> ssl_{nullptr, SSL_free};
};

}  // namespace

Result<Connection> connect_tls(Socket socket, const TlsOptions& options, const std::string& address,
                               int64_t deadline) {
    auto transport = std::make_unique<ClientTlsTransport>(address);
    DROVER_CHECK(transport->attach(socket.get(), options));
    for (;;) {
        DROVER_TRY(const IoResult step, transport->handshake());
        if (step.wait_for == 0) return Connection(std::move(socket), std::move(transport));
        if (mono_now() >= deadline) return to_error({Cause::Timeout});
        wait_for({socket.get(), step.wait_for, deadline});
    }
}

}  // namespace drover::http
