// SPDX-License-Identifier: Apache-2.0
// GrpcListener: the cluster RPC on the network. Knows no method: a call to "/drover.cluster.Job/Register" is
// found in the schema and handed to the same router that in-process callers use.
#pragma once
#include <cstdint>
#include <memory>

#include "base/result.h"

namespace grpc {
class Service;
}

namespace drover::ports {
class ClusterTls;
}

namespace drover::server {

class RpcRouter;
class Runtime;
class ServerMetrics;
class TcpListener;

// As the agent's `limits` have them; 0: none.
struct CallerLimits {
    int64_t handshake_ms = 5000;
    int64_t connections = 100;  // of each other machine
};

class GrpcListener {
 public:
    // `more`: what is answered besides the router's methods; may be null, and outlives the listener.
    static Result<std::unique_ptr<GrpcListener>> start(std::unique_ptr<TcpListener> port, RpcRouter& router,
                                                       std::shared_ptr<const ports::ClusterTls> tls,
                                                       grpc::Service* more, Runtime& runtime,
                                                       ServerMetrics& metrics, CallerLimits limits);
    ~GrpcListener();       // ends all calls
    void close_refused();  // call periodically; see OpenConnections

 private:
    struct Impl;
    explicit GrpcListener(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::server
