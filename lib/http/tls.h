// SPDX-License-Identifier: Apache-2.0
// TLS 1.2 and later, with OpenSSL. Clients verify the certificate and host name by default. For servers, see
// tls_server.h.
#pragma once
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "tls/identity.h"

struct ssl_ctx_st;
struct ssl_method_st;
struct ssl_st;

namespace drover::http {

struct TlsOptions {
    // Trusted CAs in PEM format. If all three are empty, the system's roots are used.
    std::string ca_file;
    std::string ca_dir;
    std::string ca_pem;            // inline PEM
    bool with_system_cas = false;  // trusts the system's roots in addition
    // Client certificate and key in PEM format. The key may be in the certificate's file.
    std::string cert_file;
    std::string key_file;
    std::string server_name;  // name to verify instead of the URL's host
    bool skip_verify = false;
    // Accepts a body without a length that ends without close_notify, for callers that verify the content.
    bool allow_truncation = false;

    // For calls between agents, `identity` supplies the certificates in place of the files above. The peer's
    // certificate is then checked for one of `names` instead of the URL's host. If `names` is empty, any
    // certificate from the CA is accepted.
    std::shared_ptr<const tls::Identity> identity;
    std::vector<std::string> names;
};

// Certificates and TLS settings, loaded once and shared by many connections. Thread-safe.
class TlsContext {
 public:
    // Loads the certificates in `options`. If a file is invalid, the error names the file and the problem.
    static Result<std::shared_ptr<TlsContext>> create(const TlsOptions& options);
    ~TlsContext();
    TlsContext(const TlsContext&) = delete;
    TlsContext& operator=(const TlsContext&) = delete;

 private:
    friend class TlsClient;
    friend class TlsServer;
    friend class TlsSession;
    TlsContext(TlsOptions options, ssl_ctx_st* context) : options_(std::move(options)), context_(context) {}
    static Result<std::shared_ptr<TlsContext>> make(TlsOptions options, const ssl_method_st* side);
    static void set_defaults(ssl_ctx_st* context);
    Status load(const tls::Identity::Pems& pems);
    const TlsOptions options_;
    ssl_ctx_st* const context_;
};

// Result of a non-blocking read or write.
struct IoResult {
    size_t bytes = 0;
    short wait_for = 0;  // POLLIN or POLLOUT if the call would block: poll for it and retry
    // At EOF, `bytes` and `wait_for` are both 0.
};

// An encrypted, non-blocking byte stream. One thread may read while another writes.
class Transport {
 public:
    virtual ~Transport() = default;
    virtual Result<IoResult> read(char* to, size_t size) = 0;
    virtual Result<IoResult> write(std::string_view bytes) = 0;
};

// The server's side of a TLS connection.
class TlsSession final : public Transport {
 public:
    // The context comes from a TlsServer, and `peer` is used in errors. Does not take ownership of `fd`.
    TlsSession(std::shared_ptr<TlsContext> context, int fd, std::string peer);
    ~TlsSession() override;
    TlsSession(const TlsSession&) = delete;
    TlsSession& operator=(const TlsSession&) = delete;

    Result<IoResult> handshake();  // the handshake is complete when the result's `wait_for` is 0
    Result<IoResult> read(char* to, size_t size) override;
    Result<IoResult> write(std::string_view bytes) override;
    void finish_writing();
    Result<IoResult> peek(char& next);
    bool holds_input();  // true if decrypted data is buffered, which polling the socket would miss

 private:
    struct Verification;  // OpenSSL's verify callback
    Result<IoResult> outcome(int result, size_t bytes, std::string_view doing);

    const std::shared_ptr<TlsContext> context_;
    const std::string peer_;
    std::mutex mutex_;
    ssl_st* const ssl_;
    std::string verify_error_;  // why the peer's certificate was rejected
};

}  // namespace drover::http
