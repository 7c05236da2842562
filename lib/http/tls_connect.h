// SPDX-License-Identifier: Apache-2.0
// The client side of TLS on a socket that is already connected, such as a tunnel. It verifies the server as
// Client does.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"
#include "http/connection.h"

namespace drover::http {

// Blocks until the handshake is complete. `socket` must be non-blocking, `address` is the server's host:port,
// and `deadline` is on the monotonic clock.
Result<Connection> connect_tls(Socket socket, const TlsOptions& options, const std::string& address,
                               int64_t deadline);

}  // namespace drover::http
