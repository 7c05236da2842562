// SPDX-License-Identifier: Apache-2.0
// AWS Signature Version 4 for S3 GET requests.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "http/response_reader.h"

namespace drover::agent {

struct AwsKeys {
    std::string id, secret, token;
};

struct AwsRequest {
    std::string host;                                        // value of the Host header
    std::string path;                                        // unescaped: "/bucket/a key"
    std::vector<std::pair<std::string, std::string>> query;  // unescaped
    http::Headers headers;                                   // additional headers to sign
};

// Returns the escaped path and query string.
std::string aws_target(const AwsRequest& request);

// Returns the date, body hash, session token and Authorization headers. They are valid for 15 minutes.
http::Headers aws_signature(const AwsRequest& request, const AwsKeys& keys, const std::string& region,
                            int64_t now_ns);

}  // namespace drover::agent
