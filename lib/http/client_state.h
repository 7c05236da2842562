// SPDX-License-Identifier: Apache-2.0
// State shared by a client's requests: the lazily created TLS context and the idle connection pool.
// Thread-safe.
#pragma once
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "http/client.h"
#include "http/connection.h"

namespace drover::http {

struct ClientState {
    explicit ClientState(ClientOptions given) : options(std::move(given)) {}

    const ClientOptions options;

    Result<std::shared_ptr<TlsContext>> tls();
    // Takes a pooled connection for this route, if any. Discards those that the peer has closed.
    Connection take_idle(const std::string& route);
    void keep_idle(std::string route, Connection connection);

 private:
    struct Idle {
        std::string route;
        Connection connection;
    };
    std::mutex mutex_;
    std::shared_ptr<TlsContext> tls_;
    std::shared_ptr<const tls::Identity::Pems> pems_;  // the certificates from which tls_ was built
    std::vector<Idle> idle_;                           // the oldest first
};

}  // namespace drover::http
