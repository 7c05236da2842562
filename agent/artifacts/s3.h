// SPDX-License-Identifier: Apache-2.0
// Builds requests for S3-compatible storage and parses its listings. No I/O.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "agent/artifacts/aws_signature.h"
#include "agent/artifacts/source.h"
#include "base/result.h"
#include "http/client.h"

namespace drover::agent {

// Identifies one S3 object, or a folder: all objects with the prefix "<key>/".
struct S3Location {
    std::string origin;  // "https://s3.eu-west-1.amazonaws.com"
    std::string host;    // "s3.eu-west-1.amazonaws.com"
    std::string bucket;  // empty if the host name includes the bucket
    std::string key;
    std::string region;
    std::string version;
    AwsKeys keys;  // empty for anonymous access
};

// Credentials in the source take precedence over AWS_ACCESS_KEY_ID and related variables in `environment`.
Result<S3Location> parse_s3(const Source& source, const std::map<std::string, std::string>& environment);

// Builds a signed GetObject request.
http::Request s3_get(const S3Location& place, const std::string& key, int64_t now_ns);
// Builds a request that lists one page of objects under the key. `token` comes from the previous page.
http::Request s3_list(const S3Location& place, const std::string& token, int64_t now_ns);

struct S3Page {
    std::vector<std::string> keys;
    std::string next;  // continuation token; empty on the last page
};
Result<S3Page> parse_s3_page(const std::string& xml);

}  // namespace drover::agent
