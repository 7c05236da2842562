// SPDX-License-Identifier: Apache-2.0
// Applies a TlsContext to a connection that libcurl opens, and records why its handshake failed. libcurl's
// own options cannot verify one of several names, and would load the certificates again for each connection.
#pragma once
#include <memory>
#include <string>

#include "http/failure.h"
#include "http/tls.h"

struct x509_store_ctx_st;

namespace drover::http {

class TlsClient {
 public:
    // Configures `connection` to verify `host`. This object must outlive it. Returns false on failure.
    bool attach(ssl_ctx_st* connection, std::shared_ptr<TlsContext> context, const std::string& host);

    const Failure& failure() const { return failure_; }  // without its peer
    bool lacks_requested_certificate() const { return lacks_certificate_; }
    bool closed_cleanly() const { return closed_cleanly_; }  // the peer has sent close_notify

 private:
    static int on_verify(int good, x509_store_ctx_st* store);
    static void on_event(const ssl_st* ssl, int where, int value);

    std::shared_ptr<TlsContext> context_;
    Failure failure_;
    bool lacks_certificate_ = false;
    bool closed_cleanly_ = false;
};

}  // namespace drover::http
