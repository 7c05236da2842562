// SPDX-License-Identifier: Apache-2.0
// What comes before the first request where TLS is expected, the handshake, and after the last answer. For
// the session, on its strand.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "http/stream.h"

namespace drover::api {

enum class Greeted {
    Yes,      // the stream is ciphered from here on
    InPlain,  // the client speaks, but no TLS; nothing of that is read
    Refused,  // one side refuses the other: what it is told by that must still reach it
    Gone,
};

// `stream` must be there until `done` is called, once.
void greet(drover::http::Stream& stream, std::shared_ptr<drover::http::TlsContext> tls,
           const std::string& remote, std::function<void(Greeted)> done);

// Drops what still comes, as it is on the wire, until there is nothing more; `done` is called once.
void await_end(drover::http::Stream& stream, std::function<void()> done);

}  // namespace drover::api
