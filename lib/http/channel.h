// SPDX-License-Identifier: Apache-2.0
// The way to one origin for one request: configures a libcurl session with the proxy, TLS and the address
// check, and turns libcurl's results into typed failures.
#pragma once
#include <memory>
#include <optional>
#include <string>

#include "http/client_state.h"
#include "http/lookup.h"

namespace drover::http {

class Channel {
 public:
    enum class Use : uint8_t {
        Shared,     // the connection may carry other requests before and after
        Exclusive,  // a new connection, for one request
        Raw,        // a new connection, for another protocol
    };
    struct Options {
        Use use = Use::Raw;
        int64_t deadline = kForever;
        Canceller* canceller = nullptr;
        // Whether the request may be sent again if a reused connection closes without a response.
        bool repeatable = false;
    };

    Channel(std::shared_ptr<ClientState> client, Url url, Options options);
    ~Channel();
    Channel(const Channel&) = delete;
    Channel& operator=(const Channel&) = delete;

    // Call this first, and then add the request's options to session().
    Status open();
    CurlSession& session() const { return *session_; }
    // Continues the transfer without blocking. Returns true once it has succeeded.
    Result<bool> run();
    // Returns what to wait for before the next run(), or an error after the deadline.
    Step wait() const;

    // For Use::Raw: open(), run() and wait() as one state machine, after which the connection can be taken.
    Step connect();
    Result<Connection> take_connection();

    // The proxy that receives the request itself, rather than a tunnel; "" if there is none.
    std::string forwarding_proxy() const;
    // Duplicates the socket of a new connection. Call it only while the transfer runs.
    Result<Socket> duplicate_socket() const;

 private:
    Status set_route();
    Status set_tls();
    Status approve(const Address& address) const;
    bool cancelled() const { return options_.canceller != nullptr && options_.canceller->cancelled(); }
    bool may_send();
    int open_socket(const curl_sockaddr& to);
    bool attach_tls(ssl_ctx_st* connection);
    Failure classify(CURLcode code) const;
    std::optional<Failure> tls_failure(CURLcode code, bool at_proxy) const;

    const std::shared_ptr<ClientState> client_;
    const Url url_;
    Options options_;
    std::optional<Proxy> proxy_;
    std::shared_ptr<TlsContext> tls_, proxy_tls_;
    std::string connect_to_;
    curl_slist connect_to_list_{};

    std::optional<Address> first_address_;
    int socket_ = -1;     // the last one opened; libcurl owns it
    int handshakes_ = 0;  // begun on that socket
    bool started_ = false;
    bool sent_ = false;             // connected, so the server may have received the request
    std::optional<Error> refusal_;  // why a callback ended the transfer
    std::unique_ptr<CurlSession> session_;
};

}  // namespace drover::http
