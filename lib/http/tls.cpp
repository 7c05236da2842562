// SPDX-License-Identifier: Apache-2.0
#include "http/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>

#include <vector>

#include "base/escape.h"
#include "base/files.h"
#include "http/socket_bio.h"
#include "http/system_cas.h"
#include "tls/certificate.h"

namespace drover::http {
namespace {

using tls::take_error;

Error unusable(std::string_view what, std::string_view path) {
    return make_error(Code::InvalidArgument, "{} {}: {}", what, path, take_error());
}

Status trust(SSL_CTX* context, const std::string& path) {
    if (SSL_CTX_load_verify_file(context, path.c_str()) != 1) return unusable("CA certificate", path);
    return {};
}

// Loads every file in the directory. OpenSSL's own lookup only finds files with hashed names.
Status trust_all(SSL_CTX* context, const std::string& dir) {
    DROVER_TRY(const auto names, list_dir(dir).context("CA certificates"));
    bool some = false;
    for (const std::string& name : names) {
        const std::string path = join_path(dir, name);
        if (list_dir(path)) continue;
        DROVER_CHECK(trust(context, path));
        some = true;
    }
    if (!some) return make_error(Code::InvalidArgument, "CA certificates: {} has no files", dir);
    return {};
}

Status trust_these(SSL_CTX* context, const std::string& pem) {
    DROVER_TRY(const auto authorities, tls::read_certificates(pem));
    for (const auto& authority : authorities)
        X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority.get());
    return {};
}

Status load(SSL_CTX* context, const TlsOptions& options) {
    if (!options.ca_file.empty()) DROVER_CHECK(trust(context, options.ca_file));
    if (!options.ca_pem.empty()) DROVER_CHECK(trust_these(context, options.ca_pem));
    if (!options.ca_dir.empty()) DROVER_CHECK(trust_all(context, options.ca_dir));
    const bool own_cas = !options.ca_file.empty() || !options.ca_dir.empty() || !options.ca_pem.empty();
    if ((!own_cas || options.with_system_cas) && !options.skip_verify)
        for (const auto& ca : system_cas()) X509_STORE_add_cert(SSL_CTX_get_cert_store(context), ca.get());
    if (options.cert_file.empty() && options.key_file.empty()) return {};
    if (options.cert_file.empty())
        return make_error(Code::InvalidArgument, "client key {}: its certificate is missing",
                          options.key_file);
    if (SSL_CTX_use_certificate_chain_file(context, options.cert_file.c_str()) != 1)
        return unusable("client certificate", options.cert_file);
    const std::string& key = options.key_file.empty() ? options.cert_file : options.key_file;
    if (SSL_CTX_use_PrivateKey_file(context, key.c_str(), SSL_FILETYPE_PEM) != 1)
        return unusable("client key", key);
    return {};
}

}  // namespace

struct TlsSession::Verification {
    static int check(int good, X509_STORE_CTX* store) {
        auto* ssl =
            static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
        auto* session = static_cast<TlsSession*>(SSL_get_app_data(ssl));

        if (!good && session->verify_error_.empty())
            session->verify_error_ =
                visible(tls::describe(X509_STORE_CTX_get_error(store), X509_STORE_CTX_get_current_cert(store),
                                      X509_STORE_CTX_get_error_depth(store)));
        return good;
    }
};

Result<std::shared_ptr<TlsContext>> TlsContext::create(const TlsOptions& options) {
    DROVER_TRY(auto context, make(options, TLS_client_method()));
    if (options.identity)
        DROVER_CHECK(context->load(*options.identity->pems()));
    else
        DROVER_CHECK(http::load(context->context_, options));
    return context;
}

Result<std::shared_ptr<TlsContext>> TlsContext::make(TlsOptions options, const SSL_METHOD* side) {
    ERR_clear_error();
    SSL_CTX* made = SSL_CTX_new(side);
    if (!made) return unusable("TLS", "");
    std::shared_ptr<TlsContext> context(new TlsContext(std::move(options), made));
    set_defaults(made);
    return context;
}

void TlsContext::set_defaults(SSL_CTX* context) {
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                  SSL_MODE_RELEASE_BUFFERS);
    // Never prompt on the terminal for the password of an encrypted key.
    SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return -1; });
    // Accept a configured intermediate CA as a trust anchor, without its root.
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
}

Status TlsContext::load(const tls::Identity::Pems& pems) {
    DROVER_CHECK(trust_these(context_, pems.ca));
    DROVER_TRY(const auto own, tls::read_certificates(pems.certificate));
    DROVER_TRY(const auto key, tls::read_key(pems.key));
    ERR_clear_error();
    bool taken = SSL_CTX_use_certificate(context_, own.front().get()) == 1;
    for (size_t i = 1; taken && i < own.size(); ++i)
        taken = SSL_CTX_add1_chain_cert(context_, own[i].get()) == 1;
    if (!taken || SSL_CTX_use_PrivateKey(context_, key.get()) != 1)
        return unusable("the agent's certificate", "");
    return {};
}

TlsContext::~TlsContext() {
    SSL_CTX_free(context_);
}

TlsSession::TlsSession(std::shared_ptr<TlsContext> context, int fd, std::string peer)
    : context_(std::move(context)), peer_(std::move(peer)), ssl_(SSL_new(context_->context_)) {
    DROVER_ASSERT(ssl_ != nullptr);
    BIO* bio = make_socket_bio(fd);
    SSL_set_bio(ssl_, bio, bio);
    SSL_set_accept_state(ssl_);
    SSL_set_app_data(ssl_, this);
    SSL_set_verify(ssl_, SSL_get_verify_mode(ssl_), Verification::check);
}

TlsSession::~TlsSession() {
    SSL_free(ssl_);
}

Result<IoResult> TlsSession::outcome(int result, size_t bytes, std::string_view doing) {
    const int number = errno;
    auto lost = [&](std::string_view why) {
        ERR_clear_error();
        return Error(Code::Unavailable, fmt::format("{}: {}", doing, why), Retry::Yes);
    };
    switch (SSL_get_error(ssl_, result)) {
        case SSL_ERROR_NONE:
            return IoResult{bytes, 0};
        case SSL_ERROR_WANT_READ:
            return IoResult{0, POLLIN};
        case SSL_ERROR_WANT_WRITE:
            return IoResult{0, POLLOUT};
        case SSL_ERROR_ZERO_RETURN:
            return IoResult{};
        case SSL_ERROR_SYSCALL:
            return lost(number == 0 ? "unexpected EOF" : to_lower(std::strerror(number)));
        default:
            break;
    }
    if (!verify_error_.empty()) {
        ERR_clear_error();
        return make_error(Code::FailedPrecondition, "tls: {}: {}", peer_, verify_error_);
    }
    const int reason = ERR_GET_REASON(ERR_peek_last_error());
    if (reason == SSL_R_UNEXPECTED_EOF_WHILE_READING) return lost("unexpected EOF");
    return make_error(Code::FailedPrecondition, "tls: {}: {}", peer_, take_error());
}

Result<IoResult> TlsSession::handshake() {
    std::lock_guard lock(mutex_);
    ERR_clear_error();
    errno = 0;
    return outcome(SSL_do_handshake(ssl_), 0, "tls handshake");
}

Result<IoResult> TlsSession::read(char* to, size_t size) {
    std::lock_guard lock(mutex_);
    ERR_clear_error();
    errno = 0;
    size_t got = 0;
    const int result = SSL_read_ex(ssl_, to, size, &got);
    return outcome(result, got, "read");
}

Result<IoResult> TlsSession::write(std::string_view bytes) {
    std::lock_guard lock(mutex_);
    ERR_clear_error();
    errno = 0;
    size_t sent = 0;
    const int result = SSL_write_ex(ssl_, bytes.data(), bytes.size(), &sent);
    return outcome(result, sent, "write");
}

Result<IoResult> TlsSession::peek(char& next) {
    std::lock_guard lock(mutex_);
    ERR_clear_error();
    errno = 0;
    size_t got = 0;
    const int result = SSL_peek_ex(ssl_, &next, 1, &got);
    return outcome(result, got, "read");
}

bool TlsSession::holds_input() {
    std::lock_guard lock(mutex_);
    return SSL_pending(ssl_) > 0;
}

void TlsSession::finish_writing() {
    std::lock_guard lock(mutex_);
    ERR_clear_error();
    SSL_shutdown(ssl_);
    ERR_clear_error();
}

}  // namespace drover::http
