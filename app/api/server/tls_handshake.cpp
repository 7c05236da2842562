// SPDX-License-Identifier: Apache-2.0
#include "api/server/tls_handshake.h"

#include <sys/socket.h>

#include "base/log.h"

namespace drover::api {
namespace {

using boost::system::error_code;
using drover::http::Stream;
using Done = std::function<void(Handshake)>;

constexpr char kHandshake = 0x16;  // the first byte of a TLS connection

// Returns true if a wait failed or the stream is closed. `error` alone is not enough, because the stream can
// be closed after a wait has succeeded but before its handler runs.
bool is_closed(const Stream& stream, error_code error) {
    return error || stream.fd() < 0;
}

void continue_handshake(Stream& stream, Done done) {
    const auto moved = stream.connection().handshake();
    if (!moved) {
        const bool gone = moved.error().code() == Code::Unavailable;
        if (!gone)
            log::info("http", "TLS handshake with a client failed", {{"reason", moved.error().message()}});
        return done(gone ? Handshake::Closed : Handshake::Refused);
    }
    if (moved->wait_for == 0) return done(Handshake::Established);
    stream.async_wait(moved->wait_for, [&stream, done = std::move(done)](error_code error) {
        is_closed(stream, error) ? done(Handshake::Closed) : continue_handshake(stream, done);
    });
}

}  // namespace

void start_tls(Stream& stream, std::shared_ptr<drover::http::TlsContext> tls, const std::string& remote,
               Done done) {
    stream.async_wait(POLLIN,
                      [&stream, tls = std::move(tls), remote, done = std::move(done)](error_code error) {
                          if (is_closed(stream, error)) return done(Handshake::Closed);
                          char first = 0;
                          const auto seen = stream.connection().peek(first);
                          if (seen && seen->wait_for != 0) return start_tls(stream, tls, remote, done);
                          if (!seen || seen->bytes == 0) return done(Handshake::Closed);
                          if (first != kHandshake) return done(Handshake::Plaintext);
                          stream.connection().accept_tls(tls, remote);
                          continue_handshake(stream, done);
                      });
}

void drain_input(Stream& stream, std::function<void()> done) {
    stream.async_wait(POLLIN, [&stream, done = std::move(done)](error_code error) {
        if (is_closed(stream, error)) return done();
        std::array<char, 4096> sink;
        const auto got = ::recv(stream.fd(), sink.data(), sink.size(), MSG_DONTWAIT);
        if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) return done();
        drain_input(stream, done);
    });
}

}  // namespace drover::api
