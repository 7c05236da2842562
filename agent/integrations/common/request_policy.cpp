// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/request_policy.h"

#include <algorithm>
#include <random>

#include "base/clock.h"
#include "base/strings.h"
#include "http/url.h"

namespace drover::agent {
namespace {

constexpr int64_t kBackoffMinNs = kSecond, kBackoffMaxNs = 30 * kSecond;
constexpr int kRedirectsMax = 3;

// Both programs report an election with status 500, like the failure of a single request.
bool reports_election(const std::string& body) {
    constexpr const char* kMessages[] = {"No cluster leader", "No known Consul servers", "node not active"};
    return std::ranges::any_of(kMessages, [&](const char* text) { return body.find(text) != body.npos; });
}

}  // namespace

Code classify_response(const http::Response& response) {
    const int status = response.status;
    if (status == 401 || status == 403) return Code::PermissionDenied;
    if (status == 408 || status == 412 || status == 429 || status >= 502) return Code::Unavailable;
    if (status < 500) return Code::InvalidArgument;
    return reports_election(response.body) ? Code::Unavailable : Code::Internal;
}

bool is_transient(Code code) {
    return code == Code::Unavailable || code == Code::DeadlineExceeded || code == Code::ResourceExhausted ||
           code == Code::Internal;
}

bool is_revoked(Code code) {
    return code == Code::PermissionDenied || code == Code::InvalidArgument;
}

int64_t RetryBackoff::next(int64_t time_left_ns) {
    thread_local std::mt19937_64 random(std::random_device{}());
    limit_ns_ *= 2;
    if (time_left_ns > 0) limit_ns_ = std::min(limit_ns_, time_left_ns / 3);
    limit_ns_ = std::clamp(limit_ns_, kBackoffMinNs, kBackoffMaxNs);
    return std::uniform_int_distribution<int64_t>(limit_ns_ / 2, limit_ns_)(random);
}

Result<std::string> redirect_origin(const std::string& origin, const http::Response& response, int followed) {
    if (followed >= kRedirectsMax)
        return make_error(Code::Unavailable, "no active server after {} redirects", followed);
    DROVER_TRY(const auto from, http::parse_url(origin));
    const auto to = http::resolve_url(from, response.header("Location"));
    if (!to)
        return make_error(Code::Unavailable, "invalid redirect from {}: {}", origin, to.error().message());
    if (from.tls && !to->tls)
        return make_error(
            Code::FailedPrecondition,
            "{} redirects to {}, which would expose the token; advertise an https address there", origin,
            to->origin());
    return to->origin();
}

bool is_too_stale(const http::Response& response, int64_t max_stale_ns, uint64_t known_index) {
    return parse_int(response.header("X-Consul-LastContact")).value_or(0) > max_stale_ns / kMillisecond ||
           parse_uint(response.header("X-Consul-Index")).value_or(known_index) < known_index;
}

}  // namespace drover::agent
