// SPDX-License-Identifier: Apache-2.0
// An agent's reverse tunnels: connections through the servers to the HTTP server of a node that cannot be
// dialled. Each appears at both ends as an ordinary socket. See docs/internals/server.md. Thread-safe.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::cluster {
class TunnelOpenRequest;
}
namespace drover::ports {
class ClusterPort;
}

namespace drover::api {

class ReverseTunnels {
 public:
    explicit ReverseTunnels(ports::ClusterPort& cluster);  // `cluster` must outlive this object
    // NOLINTNEXTLINE(bugprone-exception-escape): Asio throws here only if memory runs out
    ~ReverseTunnels();

    // Starts accepting tunnels to this node. Call it at most once. `serve` receives a non-blocking socket for
    // each, and must not block.
    void listen(const std::string& node_id, const std::string& secret_id,
                const std::function<void(UniqueFd)>& serve);
    // Blocks until the node has accepted a tunnel, and returns a non-blocking socket. Closing the socket
    // closes the tunnel. If the tunnel fails, the socket reaches its end.
    Result<UniqueFd> open(const cluster::TunnelOpenRequest& request);
    // Closes all tunnels, and makes open() fail. `serve` is not called afterwards. Idempotent.
    void stop();

 private:
    struct Impl;
    const std::unique_ptr<Impl> impl_;
};

}  // namespace drover::api
