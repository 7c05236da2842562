// SPDX-License-Identifier: Apache-2.0
// Session: one connection of a client, from accept to close: TLS, reads requests with Beast, makes Exchanges,
// writes answers, keeps alive, or hands the connection to an Upgrade. All of its state lives on its strand.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "api/server/exchange.h"

namespace drover::api {

// What the server keeps of a session: a way to end it from outside.
class SessionHandle {
 public:
    virtual ~SessionHandle() = default;
    virtual void start() = 0;
    virtual void close() = 0;  // any thread
};

struct NewConnection {
    drover::http::Stream stream;
    std::shared_ptr<drover::http::TlsContext> tls;  // what the client must speak; null: plaintext
    std::string remote;                             // its address
    bool of_task;                                   // as in Request
    std::string refusal;                            // not empty: all that it is told, before the end
};

// `on_end` is called once, when the connection is closed.
std::shared_ptr<SessionHandle> make_session(NewConnection connection, Services& services,
                                            std::function<void()> on_end);

}  // namespace drover::api
