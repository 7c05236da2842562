// SPDX-License-Identifier: Apache-2.0
// The HTTP client underlying ConsulClient and VaultClient. It logs the start and end of an outage, so callers
// need not. Thread-safe.
#pragma once
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "agent/common/strand.h"
#include "agent/integrations/common/request_policy.h"
#include "base/result.h"
#include "http/client.h"

namespace drover::agent {

class IntegrationClient {
 public:
    struct Options {
        std::string name;         // for errors and the log: "Consul"
        std::string component;    // log component
        std::string outage_note;  // appended to the log message about an outage
        std::string url;          // the base URL, to which "/v1/..." is appended
        http::ClientOptions http = {};
        http::Headers headers = {};  // sent with every request
        std::string token_header;
        std::string token = {};  // default for requests without a token
        int64_t timeout_ns = 0;
        // Extracts the error message from a response body. If null, the whole body is the message.
        std::string (*error_of)(const std::string& body) = nullptr;
    };
    explicit IntegrationClient(Options options);

    struct Request {
        std::string method = "GET";
        std::string path;  // "/v1/...", with its query
        std::string body = {};
        std::string token = {};  // empty selects the agent's token
        http::Headers headers = {};
        int64_t wait_ns = 0;  // added to the timeout, for blocking queries
        std::shared_ptr<http::Canceller> canceller = {};
        bool use_agent_token = true;  // if false, an empty `token` sends none
    };
    // Sends the request and calls `done` once, asynchronously, on the strand. A 404 or a status below 300 is
    // returned as a response. Other statuses become errors with the server's message (see
    // classify_response()). Follows a standby server's redirects.
    void call(const Strand& strand, Request request, std::function<void(Result<http::Response>)> done) const;

    const std::string& component() const { return options_->component; }

 private:
    const std::shared_ptr<const Options> options_;
    const http::Client client_;
    const std::shared_ptr<std::atomic<bool>> unreachable_ = std::make_shared<std::atomic<bool>>(false);
};

// Whether the server was reachable but rejected the request.
bool is_rejection(Code code);

}  // namespace drover::agent
