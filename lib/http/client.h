// SPDX-License-Identifier: Apache-2.0
// The blocking HTTP/1.1 client, over TCP or a Unix socket, with TLS and proxy support. See also async.h and
// download.h. Thread-safe.
//
//   http::Client client({.tls = {.ca_file = "/etc/consul/ca.pem"}});
//   DROVER_TRY(auto response, client.call({.url = "https://127.0.0.1:8501/v1/kv/a"}, 5 * kSecond));
//
// Any HTTP status is a successful result. Errors:
//   InvalidArgument     invalid URL, header or certificate file
//   Unavailable         the connection failed or was lost
//   DeadlineExceeded    no response in time
//   ResourceExhausted   the response is too large
//   FailedPrecondition  TLS negotiation or certificate verification failed, or libcurl is missing
//   Cancelled           cancelled through the request's Canceller
#pragma once
#include <cstdint>
#include <memory>
#include <string>

#include "base/result.h"
#include "http/canceller.h"
#include "http/connection.h"
#include "http/failure.h"
#include "http/headers.h"
#include "http/limits.h"
#include "http/proxy.h"
#include "http/tls.h"

namespace drover::http {

class Exchange;
class ExchangeMachine;
struct ClientState;

constexpr int64_t kForever = INT64_MAX;

struct ClientOptions {
    std::string unix_socket;          // if set, all requests go to this socket, regardless of the URL's host
    TlsOptions tls;                   // for https:// URLs
    ProxyOptions proxy;               // no proxy by default
    int64_t connect_ns = kConnectNs;  // covers DNS lookup, connect and TLS handshake
    // If set, approves each IP address before a connection to it. A proxy resolves names itself, unchecked.
    std::function<Status(const std::string& ip)> check_address = {};
};

struct Request {
    std::string method = "GET";
    std::string url;
    // Content-Length is added automatically. "Connection: close" bypasses the connection pool.
    Headers headers;
    std::string body;
    std::string body_path;  // if set, the body is read from this file
    std::string upgrade;    // protocol for the Upgrade header, on a Unix socket; see Exchange::write
    // How many redirects to follow. A redirect to another origin drops all headers that could hold
    // credentials.
    int redirects_max = 0;
    Canceller* canceller = nullptr;  // must outlive the exchange
};

struct Response {
    int status = 0;
    Headers headers;
    std::string body;
    std::string proxy = {};  // "host:port" of a proxy that may have answered in the server's place

    std::string_view header(std::string_view name) const { return find_header(headers, name); }
};

class Client {
 public:
    explicit Client(ClientOptions options = {});

    // Sends the request and reads the whole response.
    Result<Response> call(Request request, int64_t timeout_ns, uint64_t body_bytes_max = kBodyBytesMax) const;
    // Sends the request and reads the response headers. The caller reads the body from the Exchange.
    // `deadline` is on the monotonic clock.
    Result<std::unique_ptr<Exchange>> begin(Request request, int64_t deadline) const;
    // Opens a raw connection for another protocol, through a CONNECT tunnel if a proxy applies.
    Result<Connection> dial(const std::string& url, Canceller* canceller = nullptr) const;

    const std::shared_ptr<ClientState>& state() const { return state_; }  // internal to lib/http

 private:
    std::shared_ptr<ClientState> state_;
};

// A streaming response. Use it from one thread at a time; after an upgrade, a second thread may write.
class Exchange {
 public:
    ~Exchange();

    int status() const;
    const Headers& headers() const;
    std::string_view header(std::string_view name) const;  // case-insensitive; empty if absent
    std::string_view redirect_target() const;  // the path and query of the last redirect; empty without one
    Response with_body(std::string body) const;

    // Returns the next part of the body, or an empty string at its end.
    Result<std::string> read(int64_t deadline);
    Result<std::string> read_all(int64_t deadline, uint64_t bytes_max = kBodyBytesMax);
    // Non-blocking read(). Returns nullopt if no data is available; poll fd() before trying again.
    Result<std::optional<std::string>> read_now();
    int fd() const;

    // Writes raw bytes after a protocol upgrade (status 101, or 200 from lenient servers).
    Status write(std::string_view bytes, int64_t deadline);
    void finish_writing();

 private:
    friend class Client;
    explicit Exchange(std::unique_ptr<ExchangeMachine> machine);
    const std::unique_ptr<ExchangeMachine> machine_;
};

}  // namespace drover::http
