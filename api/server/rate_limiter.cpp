// SPDX-License-Identifier: Apache-2.0
#include "api/server/rate_limiter.h"

#include <algorithm>
#include <functional>

#include "base/clock.h"

namespace drover::api {

bool Rates::allows(std::string_view who, int64_t now_ns) {
    if (per_second_max_ == 0) return true;
    const size_t key = std::hash<std::string_view>()(who);
    const std::lock_guard lock(mutex_);
    if (busy_until_.size() >= tidy_at_) {
        std::erase_if(busy_until_, [&](const auto& one) { return one.second <= now_ns; });
        tidy_at_ = std::max(tidy_at_, 2 * busy_until_.size());
    }
    auto& until = busy_until_[key];
    const int64_t next = std::max(until, now_ns) + kSecond / per_second_max_;
    if (next > now_ns + kSecond) return false;
    until = next;
    return true;
}

std::string too_often(const Request& request, Rates& rates, int64_t now_ns) {
    if (rates.per_second_max() == 0) return "";
    const auto client = std::string_view(request.remote).substr(0, request.remote.rfind(':'));
    const bool by_address = !is_loopback(client) && !rates.allows(client, now_ns);
    const auto secret = request.header("x-nomad-token") + request.header("authorization");
    if (!by_address && (secret.empty() || rates.allows(secret, now_ns))) return "";
    return fmt::format(
        "{} makes more than {} requests a second, and limits.http_max_requests_per_client allows no more",
        by_address ? client : "the owner of this token", rates.per_second_max());
}

}  // namespace drover::api
