// SPDX-License-Identifier: Apache-2.0
// The server side of the TLS handshake, and lingering close. Used on the session's strand.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "http/stream.h"

namespace drover::api {

enum class Handshake {
    Established,  // the stream is now encrypted
    Plaintext,    // the client sent plaintext, which is still unread
    Refused,      // the handshake failed; the TLS alert must still reach the client
    Closed,
};

// Performs the server side of the TLS handshake, and calls `done` once with the result. `stream` must stay
// alive until then.
void start_tls(drover::http::Stream& stream, std::shared_ptr<drover::http::TlsContext> tls,
               const std::string& remote, std::function<void(Handshake)> done);

// Discards raw input until the peer closes the connection, then calls `done`.
void drain_input(drover::http::Stream& stream, std::function<void()> done);

}  // namespace drover::api
