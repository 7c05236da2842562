// SPDX-License-Identifier: Apache-2.0
// Makes the blocking HTTP calls of one operation, such as a credential lookup.
#pragma once
#include <functional>
#include <initializer_list>
#include <map>
#include <string>
#include <vector>

#include "base/result.h"
#include "cloud/document.h"
#include "http/client.h"
#include "http/retry.h"

namespace drover::cloud {

// The variables that configure credentials and endpoints. This module reads no others.
struct Environment {
    std::map<std::string, std::string> variables;

    static Environment of_process();
    // Returns the first of the variables that is not empty, or `fallback`.
    std::string get(std::initializer_list<std::string> names, const std::string& fallback = "") const;
    // Like get(), for a base URL. Removes trailing slashes, and adds `scheme` to a bare host.
    std::string url(std::initializer_list<std::string> names, const std::string& fallback = "",
                    const std::string& scheme = "https") const;
    http::ProxyOptions proxy() const;
};

using Parameters = std::vector<std::pair<std::string, std::string>>;

// Encodes a query string or form, sorted by name. Omits parameters without a value.
std::string encode_parameters(Parameters parameters);
http::Request form_request(const std::string& url, Parameters parameters);

// Reads a token that another program keeps up to date. An empty file is an error.
Result<std::string> read_token_file(const std::string& path);

// Calls `read_page` with "", and then with each token that it returns, until a token is empty.
Status for_each_page(const std::function<Result<std::string>(const std::string& token)>& read_page);

// All calls share one deadline, follow redirects, retry transient failures, and fail unless the status is
// 200.
class Session {
 public:
    // `environment` and `canceller` must outlive the session.
    Session(const Environment& environment, http::Canceller& canceller, http::RetryPolicy retry = {});
    // Continues `other` with another HTTP client.
    Session(const Session& other, http::ClientOptions options);

    const Environment& environment() const { return environment_; }
    http::Canceller& canceller() const { return canceller_; }
    const http::RetryPolicy& retry_policy() const { return retry_; }
    int64_t remaining_ns() const;

    Result<std::string> call(http::Request request) const;
    Result<Document> call_json(http::Request request) const;

 private:
    const Environment& environment_;
    http::Canceller& canceller_;
    http::RetryPolicy retry_;
    const http::Client client_;
};

}  // namespace drover::cloud
