// SPDX-License-Identifier: Apache-2.0
// What a client's requests share. Thread-safe.
#pragma once
#include <memory>
#include <mutex>

#include "http/client.h"
#include "http/curl_session.h"

namespace drover::http {

struct ClientState {
    explicit ClientState(ClientOptions given) : options(std::move(given)) {}

    const ClientOptions options;
    IdleSessions idle{kIdleConnectionsMax};

    // These load the certificates at first use.
    Result<std::shared_ptr<TlsContext>> tls();
    Result<std::shared_ptr<TlsContext>> proxy_tls();

 private:
    std::mutex mutex_;
    std::shared_ptr<TlsContext> tls_, proxy_tls_;
    std::shared_ptr<const tls::Identity::Pems> pems_;  // the certificates from which tls_ was built
};

}  // namespace drover::http
