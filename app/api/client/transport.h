// SPDX-License-Identifier: Apache-2.0
// Sends one API request to one address, with the client's credentials. Thread-safe.
#pragma once
#include "api/client/client.h"
#include "http/client.h"

namespace drover::api {

struct Delivery {
    int64_t deadline = 0;                             // monotonic; for the response's headers
    std::map<std::string, std::string> headers = {};  // in addition to the request's
    http::Canceller* canceller = nullptr;
    // See Client::raw().
    std::function<bool(const HttpReply&)> on_head = {};
    std::function<bool(std::string_view)> on_data = {};
    std::function<void()> on_progress = {};  // called for each part of the response
    int64_t body_deadline = http::kForever;
};

class AgentTransport {
 public:
    // `options` must outlive the transport. If its address is a Unix socket, all requests go there.
    explicit AgentTransport(const ClientOptions& options);

    const ClientOptions& options() const { return options_; }
    // Any status is a successful result. `address` must be valid.
    Result<HttpReply> send(const std::string& address, const Client::RawRequest& request,
                           const Delivery& delivery) const;
    Result<http::Connection> dial(const std::string& address) const;

 private:
    Result<HttpReply> exchange(http::Request request, const Delivery& delivery) const;

    const ClientOptions& options_;
    const http::Client client_;
};

// Returns the error for a request to `address`, worded like those of Nomad's client.
Error request_error(Error error, const std::string& address, const Client::RawRequest& request);

}  // namespace drover::api
