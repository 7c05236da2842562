// SPDX-License-Identifier: Apache-2.0
#include "http/client_state.h"

namespace drover::http {

Result<std::shared_ptr<TlsContext>> ClientState::tls() {
    std::lock_guard lock(mutex_);
    auto pems = options.tls.identity ? options.tls.identity->pems() : nullptr;
    if (!tls_ || pems != pems_) {
        DROVER_TRY(tls_, TlsContext::create(options.tls));
        pems_ = std::move(pems);
    }
    return tls_;
}

// A proxy is always verified, by its own name, and gets no client certificate.
Result<std::shared_ptr<TlsContext>> ClientState::proxy_tls() {
    const std::lock_guard lock(mutex_);
    if (!proxy_tls_) {
        const TlsOptions& own = options.tls;
        DROVER_TRY(proxy_tls_, TlsContext::create({.ca_file = own.ca_file,
                                                   .ca_dir = own.ca_dir,
                                                   .ca_pem = own.ca_pem,
                                                   .with_system_cas = true}));
    }
    return proxy_tls_;
}

}  // namespace drover::http
