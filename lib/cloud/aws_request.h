// SPDX-License-Identifier: Apache-2.0
// Builds AWS GET requests with Signature Version 4. No I/O.
#pragma once
#include <cstdint>
#include <string>

#include "cloud/credentials.h"
#include "http/url.h"

namespace drover::cloud {

struct AwsRequest {
    std::string service, region;
    http::Url endpoint;      // its path is ignored
    std::string path = "/";  // unescaped: "/bucket/a key"
    Parameters query;        // unescaped
    http::Headers headers;
};

// The signature is valid for 15 minutes. With anonymous credentials, the request is not signed.
http::Request sign_aws_request(const AwsRequest& request, const Credentials& keys, int64_t now_ns);

}  // namespace drover::cloud
