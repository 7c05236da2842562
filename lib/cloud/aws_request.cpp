// SPDX-License-Identifier: Apache-2.0
#include "cloud/aws_request.h"

#include <algorithm>

#include "base/clock.h"
#include "base/escape.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"

namespace drover::cloud {
namespace {

using crypto::hmac_sha256;

std::string path_text(const AwsRequest& request) {
    return percent_encode(request.path, "-._~/");
}

http::Headers signature_headers(const AwsRequest& request, const Credentials& keys, int64_t now_ns) {
    const std::string time = format_utc(now_ns, "%Y%m%dT%H%M%SZ");
    const std::string date = time.substr(0, 8), body = hex(crypto::sha256(""));

    http::Headers out{{"x-amz-content-sha256", body}, {"x-amz-date", time}};
    if (!keys.token.empty()) out.emplace_back("x-amz-security-token", keys.token);
    http::Headers all = out;
    all.emplace_back("host", request.endpoint.authority());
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
                                              encode_parameters(request.query), lines, signed_names, body);
    const std::string scope = fmt::format("{}/{}/{}/aws4_request", date, request.region, request.service);
    const std::string to_sign =
        fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", time, scope, hex(crypto::sha256(canonical)));
    std::string key = "AWS4" + keys.secret;
    for (const std::string& part : {date, request.region, request.service, std::string("aws4_request")})
        key = hmac_sha256(key, part);
    out.emplace_back("Authorization",
                     fmt::format("AWS4-HMAC-SHA256 Credential={}/{},SignedHeaders={},Signature={}",
                                 keys.key_id, scope, signed_names, hex(hmac_sha256(key, to_sign))));
    return out;
}

}  // namespace

http::Request sign_aws_request(const AwsRequest& request, const Credentials& keys, int64_t now_ns) {
    http::Url url = request.endpoint;
    const std::string query = encode_parameters(request.query);
    url.target = path_text(request) + (query.empty() ? "" : "?") + query;
    http::Request out{.url = url.text()};
    if (!keys.key_id.empty()) out.headers = signature_headers(request, keys, now_ns);
    out.headers.insert(out.headers.end(), request.headers.begin(), request.headers.end());
    return out;
}

}  // namespace drover::cloud
