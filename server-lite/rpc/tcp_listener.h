// SPDX-License-Identifier: Apache-2.0
// Accepts connections for the gRPC server. gRPC's own listener also binds IPv6 when given 0.0.0.0, which
// bypasses IPv4-only firewalls. This one also peeks at the first byte, so that TLS and plaintext can share a
// port.
#pragma once
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "base/fd.h"
#include "base/result.h"

namespace drover::server {

class TcpListener {
 public:
    // Listens on every address that `host` resolves to; `::` is dual-stack. Port 0 picks a free port. Fails
    // with Unavailable if no address can be bound.
    static Result<std::unique_ptr<TcpListener>> open(const std::string& host, uint16_t port);
    ~TcpListener();  // joins the accept thread
    uint16_t port() const { return port_; }
    bool is_remotely_reachable() const;  // true if bound to a non-loopback address

    // Runs on the accept thread and must not block. `first` is the connection's first byte, still unread, or
    // 0 if none arrived within a few seconds.
    using OnAccept = std::function<void(int listener, UniqueFd connection, char first)>;
    void start(OnAccept on_accept);

 private:
    TcpListener() = default;
    void run(const OnAccept& on_accept);

    std::vector<UniqueFd> sockets_;
    uint16_t port_ = 0;
    UniqueFd stop_;  // an eventfd
    std::thread thread_;
};

}  // namespace drover::server
