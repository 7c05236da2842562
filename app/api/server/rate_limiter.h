// SPDX-License-Identifier: Apache-2.0
// Limits each client's request rate, and allows bursts of one second's quota. Thread-safe.
#pragma once
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>

#include "api/server/request.h"

namespace drover::api {

class RateLimiter {
 public:
    explicit RateLimiter(int64_t per_second_max) : per_second_max_(per_second_max) {}  // 0 means unlimited

    // Counts a request, and returns false if it exceeds the client's rate limit. `client` is an address or a
    // token; only its hash is stored.
    bool allows(std::string_view client, int64_t now_ns);
    int64_t per_second_max() const { return per_second_max_; }

 private:
    const int64_t per_second_max_;
    std::mutex mutex_;
    // For each client, the time at which its quota is fully replenished (generic cell rate algorithm). A
    // missing entry or a time in the past allows a full burst.
    std::unordered_map<size_t, int64_t> busy_until_;
    size_t sweep_at_ = 1024;
};

// Returns the error message if a limit is exceeded, or else an empty string. Each remote address and each
// token has a limit. Loopback addresses have none, because a local proxy may serve many clients.
std::string check_rate_limit(const Request& request, RateLimiter& rate_limiter, int64_t now_ns);

}  // namespace drover::api
