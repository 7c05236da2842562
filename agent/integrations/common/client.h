// SPDX-License-Identifier: Apache-2.0
// Neighbour: a program beside drover that is asked by HTTP and may be away for long: Consul, Vault. One for
// the process and each such program; any thread. It says in the log when that ceases to answer, and when it
// answers again, so its users do not.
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
        std::string name;        // as errors and the log call it: "Consul"
        std::string component;   // of the log
        std::string while_away;  // what the log says of that time
        std::string url;         // without the path
        http::ClientOptions http = {};
        http::Headers headers = {};  // of every request
        std::string token_header;
        std::string token = {};  // of who asks without one of its own
        int64_t timeout_ns = 0;
        std::string (*error_of)(const std::string& body) = nullptr;  // null: the body is the text
    };
    explicit IntegrationClient(Options options);

    struct Request {
        std::string method = "GET";
        std::string path;  // "/v1/...", with its query
        std::string body = {};
        std::string token = {};  // empty: the agent's own
        http::Headers headers = {};
        int64_t wait_ns = 0;                              // that the answer may take longer than usual
        std::shared_ptr<http::Canceller> canceller = {};  // ends it early
    };
    // `done` is called on the strand, once, never inside this call. Its answer has a status below 300, or 404
    // when there is no such thing; others are errors with the words of who answered: InvalidArgument,
    // PermissionDenied, Unavailable, Internal. The rest is as http::Client has it.
    // Follows the redirects of a standby (request_policy.h).
    void call(const Strand& strand, Request request, std::function<void(Result<http::Response>)> done) const;

    const std::string& component() const { return options_->component; }

 private:
    const std::shared_ptr<const Options> options_;
    const http::Client client_;
    const std::shared_ptr<std::atomic<bool>> away_ = std::make_shared<std::atomic<bool>>(false);
};

// It has answered, and does not want what was asked.
bool is_refusal(Code code);

}  // namespace drover::agent
