// SPDX-License-Identifier: Apache-2.0
#include "api/server/rate_limiter.h"

#include <gtest/gtest.h>

#include "base/clock.h"

namespace drover::api {
namespace {

int count_allowed(RateLimiter& rate_limiter, std::string_view client, int times, int64_t now_ns) {
    int allowed = 0;
    for (int i = 0; i < times; ++i) allowed += rate_limiter.allows(client, now_ns) ? 1 : 0;
    return allowed;
}

TEST(RateLimiter, LimitsEachClientSeparately) {
    RateLimiter rate_limiter(100);
    const int64_t now = 5 * kSecond;
    EXPECT_EQ(count_allowed(rate_limiter, "10.0.0.1", 250, now), 100);
    EXPECT_EQ(count_allowed(rate_limiter, "10.0.0.2", 250, now), 100);
    EXPECT_EQ(count_allowed(rate_limiter, "10.0.0.1", 250, now + kSecond / 10), 10);
    EXPECT_EQ(count_allowed(rate_limiter, "10.0.0.1", 250, now + 10 * kSecond),
              100);  // idle time does not enlarge the burst
    for (int64_t i = 0; i < 1000; ++i) EXPECT_TRUE(rate_limiter.allows("10.0.0.3", now + i * kSecond / 100));
}

TEST(RateLimiter, SweepingKeepsActiveClients) {
    RateLimiter rate_limiter(2);
    for (int i = 0; i < 5000; ++i)
        EXPECT_EQ(count_allowed(rate_limiter, std::to_string(i), 3, kSecond + i), 2);
}

}  // namespace
}  // namespace drover::api
