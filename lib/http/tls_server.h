// SPDX-License-Identifier: Apache-2.0
// Server-side TLS with the current certificates of an Identity. After a reload, new connections use the new
// certificates and open ones are unaffected. Thread-safe.
#pragma once
#include <memory>
#include <mutex>

#include "http/tls.h"
#include "tls/identity.h"
#include "tls/protocol.h"

namespace drover::http {

class TlsServer {
 public:
    struct Rules {
        tls::Protocol protocol;
        bool verify_clients = false;  // require a client certificate from the CA
    };
    // Returns InvalidArgument if OpenSSL rejects the certificate, for example as too weak.
    static Result<std::shared_ptr<TlsServer>> create(std::shared_ptr<const tls::Identity> identity,
                                                     Rules rules);

    // Returns a context with the current certificates. Call it for each new connection, so that reloads take
    // effect.
    std::shared_ptr<TlsContext> context();

 private:
    TlsServer(std::shared_ptr<const tls::Identity> identity, Rules rules)
        : identity_(std::move(identity)), rules_(std::move(rules)) {}
    Result<std::shared_ptr<TlsContext>> make(const tls::Identity::Pems& pems) const;

    const std::shared_ptr<const tls::Identity> identity_;
    const Rules rules_;
    std::mutex mutex_;
    std::shared_ptr<const tls::Identity::Pems> pems_;  // the certificates from which context_ was built
    std::shared_ptr<TlsContext> context_;
};

}  // namespace drover::http
