// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/request_policy.h"

#include <algorithm>
#include <random>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr int64_t kBackoffMinNs = kSecond, kBackoffMaxNs = 30 * kSecond;

// Consul and Vault report a leader election as a generic status 500, so check the message.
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
    const int64_t max = time_left_ns > 0 ? std::min(time_left_ns / 3, kBackoffMaxNs) : kBackoffMaxNs;
    limit_ns_ = std::max(kBackoffMinNs, backoff_delay(limit_ns_, max, /*retries=*/1));
    return with_jitter(limit_ns_, random(), Jitter::Half);
}

bool is_too_stale(const http::Response& response, int64_t max_stale_ns, uint64_t known_index) {
    return parse_int(response.header("X-Consul-LastContact")).value_or(0) > max_stale_ns / kMillisecond ||
           parse_uint(response.header("X-Consul-Index")).value_or(known_index) < known_index;
}

}  // namespace drover::agent
