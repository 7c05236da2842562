// SPDX-License-Identifier: Apache-2.0
#include "http/tls_server.h"

#include <openssl/ssl.h>

#include "base/log.h"

namespace drover::http {

Result<std::shared_ptr<TlsServer>> TlsServer::create(std::shared_ptr<const tls::Identity> identity,
                                                     Rules rules) {
    std::shared_ptr<TlsServer> server(new TlsServer(std::move(identity), std::move(rules)));
    server->pems_ = server->identity_->pems();
    DROVER_TRY(server->context_, server->make(*server->pems_));
    return server;
}

Result<std::shared_ptr<TlsContext>> TlsServer::make(const tls::Identity::Pems& pems) const {
    DROVER_TRY(auto context, TlsContext::make({}, TLS_server_method()));
    SSL_CTX* made = context->context_;
    if (const int oldest = rules_.protocol.min_version; oldest > 0)
        SSL_CTX_set_min_proto_version(made, oldest);
    if (!rules_.protocol.ciphers.empty()) SSL_CTX_set_cipher_list(made, rules_.protocol.ciphers.c_str());
    // Disable session resumption, so that certificates are verified on every connection.
    SSL_CTX_set_session_cache_mode(made, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(made, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_num_tickets(made, 0);
    SSL_CTX_set_verify(
        made, rules_.verify_clients ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE,
        nullptr);
    DROVER_CHECK(context->load(pems));
    return context;
}

std::shared_ptr<TlsContext> TlsServer::context() {
    const std::lock_guard lock(mutex_);
    if (auto pems = identity_->pems(); pems != pems_) {
        pems_ = std::move(pems);
        if (auto made = make(*pems_))
            context_ = std::move(*made);
        else
            log::error("http", "the new certificate cannot be used; keeping the previous one",
                       {{"error", made.error().message()}});
    }
    return context_;
}

}  // namespace drover::http
