// SPDX-License-Identifier: Apache-2.0
// A resolved health check and its result. Field names follow the job specification.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "http/headers.h"

namespace drover::agent {

enum class CheckStatus { Passing, Warning, Critical };
std::string_view check_status_text(CheckStatus status);  // "passing", "warning", "critical"

struct Check {
    enum class Type { Http, Tcp, Grpc, Script };

    std::string id;  // unique within a CheckRunner
    Type type = Type::Tcp;
    std::string host;  // IP address or host name
    uint16_t port = 0;

    std::string method = "GET";  // method, path, headers and body apply to HTTP checks
    std::string path = "/";
    http::Headers headers;
    std::string body;
    bool follow_redirects = true;
    std::string grpc_service;  // if empty, the check covers the whole gRPC server
    bool tls = false;          // for HTTP and gRPC checks
    bool tls_skip_verify = false;
    std::string tls_server_name;

    int64_t interval_ns = 0;
    int64_t timeout_ns = 0;
    std::optional<CheckStatus> initial_status;  // if unset, the first result sets the status
    int64_t success_before_passing = 0;
    int64_t failures_before_warning = 0;  // if 0, failures_before_critical is used
    int64_t failures_before_critical = 0;

    friend bool operator==(const Check&, const Check&) = default;
};

struct CheckResult {
    std::string id;
    CheckStatus status = CheckStatus::Critical;
    int status_code = 0;  // HTTP status, or 0 without a response
    std::string output;   // truncated output of the last run
    int64_t time_ns = 0;  // unix time of the last run, or 0 before the first
};

}  // namespace drover::agent
