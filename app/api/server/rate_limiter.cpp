// SPDX-License-Identifier: Apache-2.0
#include "api/server/rate_limiter.h"

#include <algorithm>
#include <functional>

#include "base/clock.h"

namespace drover::api {

bool RateLimiter::allows(std::string_view client, int64_t now_ns) {
    if (per_second_max_ == 0) return true;
    const size_t key = std::hash<std::string_view>()(client);
    const std::lock_guard lock(mutex_);
    if (busy_until_.size() >= sweep_at_) {
        std::erase_if(busy_until_, [&](const auto& one) { return one.second <= now_ns; });
        sweep_at_ = std::max(sweep_at_, 2 * busy_until_.size());
    }
    auto& until = busy_until_[key];
    const int64_t next = std::max(until, now_ns) + kSecond / per_second_max_;
    if (next > now_ns + kSecond) return false;
    until = next;
    return true;
}

std::string check_rate_limit(const Request& request, RateLimiter& rate_limiter, int64_t now_ns) {
    if (rate_limiter.per_second_max() == 0) return "";
    const auto client = std::string_view(request.remote).substr(0, request.remote.rfind(':'));
    const bool by_address = !is_loopback(client) && !rate_limiter.allows(client, now_ns);
    const auto secret = request.header("x-nomad-token") + request.header("authorization");
    if (!by_address && (secret.empty() || rate_limiter.allows(secret, now_ns))) return "";
    return fmt::format(
        "{} exceeded the request rate limit of {} per second (limits.http_max_requests_per_client): try "
        "again later",
        by_address ? client : "this token", rate_limiter.per_second_max());
}

}  // namespace drover::api
