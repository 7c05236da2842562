// SPDX-License-Identifier: Apache-2.0
// A non-blocking socket with optional TLS. If an operation returns `wait_for`, poll for that event and retry.
// One thread may read while another writes.
#pragma once
#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "http/canceller.h"
#include "http/tls.h"

namespace drover::http {

class Connection {
 public:
    Connection() = default;
    // `transport`, if set, reads and writes the socket.
    explicit Connection(Socket socket, std::unique_ptr<Transport> transport = nullptr)
        : socket_(std::move(socket)), transport_(std::move(transport)) {}

    // Switches to TLS as the server; call handshake() next. `peer` is used in errors.
    void accept_tls(std::shared_ptr<TlsContext> context, std::string peer);
    Result<IoResult> handshake() { return server_tls()->handshake(); }

    Result<IoResult> read(char* to, size_t size);
    Result<IoResult> peek(char& next);  // for servers; does not consume the byte
    // true if TLS has buffered data, which polling the socket would miss
    bool holds_input() const { return server_tls() && server_tls()->holds_input(); }
    Result<IoResult> write(std::string_view bytes);
    // Writes `head` followed by `body`, like writev(2).
    Result<IoResult> write(std::string_view head, std::string_view body);
    void finish_writing();  // half-closes the connection

    int fd() const { return socket_.get(); }
    explicit operator bool() const { return static_cast<bool>(socket_); }

 private:
    TlsSession* server_tls() const { return dynamic_cast<TlsSession*>(transport_.get()); }

    Socket socket_;
    std::unique_ptr<Transport> transport_;  // must be destroyed before the socket
};

// Enables TCP keepalive, which detects a dead peer in about a minute.
void keep_alive(int socket);

// Formats an errno as Go does: "connection refused".
std::string errno_text(int number);

}  // namespace drover::http
