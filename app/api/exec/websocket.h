// SPDX-License-Identifier: Apache-2.0
// Accepts and closes server-side WebSockets. Include it sparingly, since it pulls in Beast.
#pragma once
#include <functional>
#include <string>

#include <boost/beast/websocket.hpp>

#include "api/server/failures.h"
#include "api/server/request.h"
#include "http/stream.h"

namespace drover::api {

using WebSocket = boost::beast::websocket::stream<drover::http::Stream>;

// Logs the error if the client has violated the protocol.
inline void log_protocol_error(std::string_view remote, boost::system::error_code error) {
    using Condition = boost::beast::websocket::condition;
    if (error == Condition::handshake_failed || error == Condition::protocol_violation)
        log_refusal(remote, error.message());
}

// Responds with 101, or with 400 if the upgrade request is invalid.
inline void accept_websocket(WebSocket& socket, const Request& request,
                             std::function<void(boost::system::error_code)> done) {
    namespace beast = boost::beast;
    constexpr size_t kValueBytesMax = 65'000;  // Beast throws for a header of about 64 KiB
    beast::http::request<beast::http::empty_body> asked(beast::http::verb::get, request.target, 11);
    for (const char* name : {"host", "connection", "upgrade", "sec-websocket-key", "sec-websocket-version",
                             "sec-websocket-protocol"})
        if (auto value = request.header(name); !value.empty())
            asked.set(name, value.substr(0, kValueBytesMax));
    if (request.header("sec-websocket-protocol").find(kExecProtocol) != std::string::npos)
        socket.set_option(
            beast::websocket::stream_base::decorator([](beast::websocket::response_type& response) {
                response.set(beast::http::field::sec_websocket_protocol, std::string(kExecProtocol));
            }));
    // Beast does not use `asked` after this call returns.
    socket.async_accept(asked,
                        [remote = request.remote, done = std::move(done)](boost::system::error_code error) {
                            log_protocol_error(remote, error);
                            done(error);
                        });
}

// Truncates the text at a UTF-8 boundary to fit a close frame.
inline boost::beast::websocket::close_reason reason_to_close(bool callers_fault, std::string text) {
    using Why = boost::beast::websocket::close_code;
    constexpr size_t kReasonBytesMax = 123;  // RFC 6455
    if (text.size() > kReasonBytesMax) {
        size_t cut = kReasonBytesMax;
        while (cut > 0 && (static_cast<unsigned char>(text[cut]) & 0xC0) == 0x80) --cut;
        text.resize(cut);
    }
    return {callers_fault ? Why::policy_error : Why::internal_error, text};
}

}  // namespace drover::api
