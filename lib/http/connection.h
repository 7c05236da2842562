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
    explicit Connection(Socket socket) : socket_(std::move(socket)) {}

    // Switches to TLS as the client; call handshake() next. See TlsSession for `host` and `peer`.
    void start_tls(std::shared_ptr<TlsContext> context, const std::string& host, std::string peer);
    void accept_tls(std::shared_ptr<TlsContext> context, std::string peer);  // server side of start_tls()
    Result<IoResult> handshake() { return tls_->handshake(); }

    Result<IoResult> read(char* to, size_t size);
    Result<IoResult> peek(char& next);  // does not consume the byte
    // true if TLS has buffered data, which polling the socket would miss
    bool holds_input() const { return tls_ && tls_->holds_input(); }
    Result<IoResult> write(std::string_view bytes);
    // Writes `head` followed by `body`, like writev(2).
    Result<IoResult> write(std::string_view head, std::string_view body);
    // Sends at most `size` bytes of a file, starting at `offset`, and advances `offset`.
    Result<IoResult> write_file(int file, off_t& offset, uint64_t size);
    void finish_writing();  // half-closes the connection

    int fd() const { return socket_.get(); }
    explicit operator bool() const { return static_cast<bool>(socket_); }
    void set_canceller(Canceller* canceller) { socket_.set_canceller(canceller); }

 private:
    Socket socket_;
    std::unique_ptr<TlsSession> tls_;  // must be destroyed before the socket
};

// Enables TCP keepalive, which detects a dead peer in about a minute. Dialer calls it for its connections.
void keep_alive(int socket);

// Formats an errno as Go does: "connection refused".
std::string errno_text(int number);

}  // namespace drover::http
