// SPDX-License-Identifier: Apache-2.0
#include "api/server/tls_handshake.h"

#include <sys/socket.h>

#include "base/log.h"

namespace drover::api {
namespace {

using boost::system::error_code;
using drover::http::Stream;
using Done = std::function<void(Greeted)>;

constexpr char kHandshake = 0x16;  // with which TLS begins

// Also when the session has ended it after the wait was over.
bool is_over(const Stream& stream, error_code error) {
    return error || stream.fd() < 0;
}

void shake_hands(Stream& stream, Done done) {
    const auto moved = stream.connection().handshake();
    if (!moved) {
        const bool gone = moved.error().code() == Code::Unavailable;
        if (!gone) log::info("http", "no TLS with a client", {{"reason", moved.error().message()}});
        return done(gone ? Greeted::Gone : Greeted::Refused);
    }
    if (moved->wait_for == 0) return done(Greeted::Yes);
    stream.async_wait(moved->wait_for, [&stream, done = std::move(done)](error_code error) {
        is_over(stream, error) ? done(Greeted::Gone) : shake_hands(stream, done);
    });
}

}  // namespace

void greet(Stream& stream, std::shared_ptr<drover::http::TlsContext> tls, const std::string& remote,
           Done done) {
    stream.async_wait(POLLIN,
                      [&stream, tls = std::move(tls), remote, done = std::move(done)](error_code error) {
                          if (is_over(stream, error)) return done(Greeted::Gone);
                          char first = 0;
                          const auto seen = stream.connection().peek(first);
                          if (seen && seen->wait_for != 0) return greet(stream, tls, remote, done);
                          if (!seen || seen->bytes == 0) return done(Greeted::Gone);
                          if (first != kHandshake) return done(Greeted::InPlain);
                          stream.connection().accept_tls(tls, remote);
                          shake_hands(stream, done);
                      });
}

void await_end(Stream& stream, std::function<void()> done) {
    stream.async_wait(POLLIN, [&stream, done = std::move(done)](error_code error) {
        if (is_over(stream, error)) return done();
        std::array<char, 4096> sink;
        const auto got = ::recv(stream.fd(), sink.data(), sink.size(), MSG_DONTWAIT);
        if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) return done();
        await_end(stream, done);
    });
}

}  // namespace drover::api
