// SPDX-License-Identifier: Apache-2.0
// A local server with scripted responses, and an environment that points every cloud endpoint at it.
#pragma once
#include <algorithm>
#include <mutex>
#include <string>

#include "cloud/session.h"
#include "http/testing/server.h"

namespace drover::cloud::testing {

class FakeApi {
 public:
    FakeApi() {
        for (const char* name :
             {"AWS_ENDPOINT_URL", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "GCE_METADATA_HOST",
              "CLOUDSDK_AUTH_TOKEN_HOST", "CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE", "STORAGE_EMULATOR_HOST",
              "ARM_ENDPOINT", "AZURE_AUTHORITY_HOST", "AZURE_POD_IDENTITY_AUTHORITY_HOST"})
            environment.variables[name] = url();
        environment.variables["HOME"] = "/nonexistent";
    }

    // Responds to requests that contain all of `parts`. Later rules win, and the default is 404.
    void on(std::vector<std::string> parts, std::string body, std::string status = "200 OK") {
        std::lock_guard lock(mutex_);
        rules_.push_back({std::move(parts), std::move(body), std::move(status)});
    }
    // Gives the next request that contains `part` this response instead. An empty status closes the
    // connection.
    void once(std::string part, std::string status, std::string body = "", std::string headers = "") {
        std::lock_guard lock(mutex_);
        once_.push_back({{std::move(part)}, std::move(body), std::move(status), std::move(headers)});
    }
    std::string last_request() {
        std::lock_guard lock(mutex_);
        return last_;
    }
    std::string url() const { return server_.url(""); }
    Session session() { return {environment, canceller, {.first_delay_ns = kMillisecond}}; }

    Environment environment;
    http::Canceller canceller;

 private:
    struct Rule {
        std::vector<std::string> parts;
        std::string body, status, headers = {};
    };
    Rule match(const std::string& request) {
        std::lock_guard lock(mutex_);
        last_ = request;
        Rule found{.status = "404 Not Found"};
        const auto present = [&](const std::string& part) { return request.find(part) != request.npos; };
        const auto applies = [&](const Rule& rule) { return std::ranges::all_of(rule.parts, present); };
        for (const Rule& rule : rules_)
            if (applies(rule)) found = rule;
        if (const auto first = std::ranges::find_if(once_, applies); first != once_.end()) {
            found = *first;
            once_.erase(first);
        }
        return found;
    }

    std::mutex mutex_;
    std::vector<Rule> rules_, once_;
    std::string last_;
    http::testing::Server server_{[this](http::testing::Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            const Rule rule = match(request);
            if (rule.status.empty()) return;
            peer.answer(rule.body, rule.status, rule.headers);
        }
    }};
};

}  // namespace drover::cloud::testing
