// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/aws_signature.h"

#include <algorithm>

#include "base/clock.h"
#include "base/escape.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"

namespace drover::agent {
namespace {

using crypto::hmac_sha256;

constexpr std::string_view kPlain = "-._~";

std::string query_text(const AwsRequest& request) {
    std::vector<std::string> pairs;
    for (const auto& [name, value] : request.query)
        pairs.push_back(percent_encode(name, kPlain) + "=" + percent_encode(value, kPlain));
    std::ranges::sort(pairs);
    return join(pairs, "&");
}

std::string path_text(const AwsRequest& request) {
    return percent_encode(request.path, "-._~/");
}

}  // namespace

std::string aws_target(const AwsRequest& request) {
    return request.query.empty() ? path_text(request) : path_text(request) + "?" + query_text(request);
}

http::Headers aws_signature(const AwsRequest& request, const AwsKeys& keys, const std::string& region,
                            int64_t now_ns) {
    const std::string time = format_utc(now_ns, "%Y%m%dT%H%M%SZ");
    const std::string date = time.substr(0, 8), body = hex(crypto::sha256(""));

    http::Headers out{{"x-amz-content-sha256", body}, {"x-amz-date", time}};
    if (!keys.token.empty()) out.emplace_back("x-amz-security-token", keys.token);
    http::Headers all = out;
    all.emplace_back("host", request.host);
    for (const auto& [name, value] : request.headers) all.emplace_back(to_lower(name), trim(value));
    std::ranges::sort(all);
    std::vector<std::string> names;
    std::string lines;
    for (const auto& [name, value] : all) {
        names.push_back(name);
        lines += fmt::format("{}:{}\n", name, value);
    }

    const std::string signed_names = join(names, ";");
    const std::string canonical = fmt::format("GET\n{}\n{}\n{}\n{}\n{}", path_text(request),
                                              query_text(request), lines, signed_names, body);
    const std::string scope = fmt::format("{}/{}/s3/aws4_request", date, region);
    const std::string to_sign =
        fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", time, scope, hex(crypto::sha256(canonical)));
    std::string key = "AWS4" + keys.secret;
    for (const std::string& part : {date, region, std::string("s3"), std::string("aws4_request")})
        key = hmac_sha256(key, part);
    out.emplace_back("Authorization",
                     fmt::format("AWS4-HMAC-SHA256 Credential={}/{},SignedHeaders={},Signature={}", keys.id,
                                 scope, signed_names, hex(hmac_sha256(key, to_sign))));
    return out;
}

}  // namespace drover::agent
