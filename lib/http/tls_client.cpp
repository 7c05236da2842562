// SPDX-License-Identifier: Apache-2.0
#include "http/tls_client.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>

#include "base/escape.h"
#include "tls/certificate.h"

namespace drover::http {
namespace {

TlsClient& client_of(const SSL* ssl) {
    return *static_cast<TlsClient*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
}

bool expect_names(X509_VERIFY_PARAM* param, const TlsOptions& options, const std::string& host) {
    const auto add = [&](const std::string& name) {
        return X509_VERIFY_PARAM_add1_host(param, name.c_str(), name.size()) == 1;
    };
    if (options.identity) return std::ranges::all_of(options.names, add);
    const std::string& name = options.server_name.empty() ? host : options.server_name;
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    if (X509_VERIFY_PARAM_set1_ip_asc(param, name.c_str()) == 1) return true;
    // Certificates normally omit the final dot of an absolute name. libcurl drops it for SNI.
    return add(name) && (!name.ends_with('.') || add(name.substr(0, name.size() - 1)));
}

Cause verification_cause(int error) {
    if (error == X509_V_ERR_HOSTNAME_MISMATCH || error == X509_V_ERR_IP_ADDRESS_MISMATCH)
        return Cause::WrongName;
    return error == X509_V_ERR_CERT_HAS_EXPIRED ? Cause::ExpiredCertificate : Cause::UntrustedCertificate;
}

bool copy_certificates(SSL_CTX* from, SSL_CTX* to) {
    SSL_CTX_set1_cert_store(to, SSL_CTX_get_cert_store(from));
    X509* const own = SSL_CTX_get0_certificate(from);
    STACK_OF(X509)* chain = nullptr;
    return own == nullptr ||
           (SSL_CTX_get0_chain_certs(from, &chain) == 1 &&
            SSL_CTX_use_cert_and_key(to, own, SSL_CTX_get0_privatekey(from), chain, 1) == 1);
}

}  // namespace

bool TlsClient::attach(SSL_CTX* connection, std::shared_ptr<TlsContext> context, const std::string& host) {
    context_ = std::move(context);
    const TlsOptions& options = context_->options_;
    TlsContext::set_defaults(connection);
    // Some appliances lack secure renegotiation. ExchangeMachine decides whether close_notify may be missing.
    SSL_CTX_set_options(connection, SSL_OP_LEGACY_SERVER_CONNECT | SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_app_data(connection, this);
    SSL_CTX_set_info_callback(connection, on_event);
    SSL_CTX_set_client_cert_cb(connection, [](SSL* ssl, X509**, EVP_PKEY**) {
        client_of(ssl).lacks_certificate_ = true;
        return 0;
    });
    if (!options.skip_verify) SSL_CTX_set_verify(connection, SSL_VERIFY_PEER, on_verify);
    return copy_certificates(context_->context_, connection) &&
           expect_names(SSL_CTX_get0_param(connection), options, host);
}

int TlsClient::on_verify(int good, X509_STORE_CTX* store) {
    if (good != 0) return 1;
    TlsClient& self =
        client_of(static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx())));
    if (!self.context_) return 0;
    if (const auto& identity = self.context_->options_.identity;
        identity && tls::waive_early_expiry(store, identity->expiry_clock()))
        return 1;
    const int error = X509_STORE_CTX_get_error(store);
    self.failure_ = {.cause = verification_cause(error),
                     .detail = visible(tls::describe(error, X509_STORE_CTX_get_current_cert(store),
                                                     X509_STORE_CTX_get_error_depth(store)))};
    return 0;
}

void TlsClient::on_event(const SSL* ssl, int where, int value) {
    if (where != SSL_CB_READ_ALERT) return;
    TlsClient& self = client_of(ssl);
    const int level = value / 256, alert = value % 256;
    if (alert == SSL_AD_CLOSE_NOTIFY) self.closed_cleanly_ = true;
    if (level != SSL3_AL_FATAL) return;
    const bool certificate = (alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN) ||
                             alert == SSL_AD_UNKNOWN_CA || alert == SSL_AD_CERTIFICATE_REQUIRED;
    const char* const reason =
        ERR_reason_error_string(ERR_PACK(ERR_LIB_SSL, 0, SSL_AD_REASON_OFFSET + alert));
    self.failure_ = {.cause = certificate ? Cause::ClientCertificate : Cause::Handshake,
                     .detail = reason != nullptr ? reason : fmt::format("alert {}", alert)};
}

}  // namespace drover::http
