// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/request_policy.h"

#include <gtest/gtest.h>

#include "agent/integrations/common/lease.h"

namespace drover::agent {
namespace {

TEST(RequestPolicy, OnlyARejectionEndsACredential) {
    for (const int status : {400, 403, 408, 412, 429, 500, 502, 503, 504}) {
        const Code code = classify_response({status, {}, ""});
        EXPECT_EQ(is_revoked(code), status <= 403) << status;
        EXPECT_EQ(is_transient(code), status > 403) << status;
    }
    EXPECT_FALSE(is_revoked(Code::FailedPrecondition));  // a TLS error
    EXPECT_EQ(classify_response({500, {}, "rpc error: No cluster leader"}), Code::Unavailable);
}

TEST(RequestPolicy, BackoffGrowsAndShrinksBeforeExpiry) {
    RetryBackoff backoff;
    EXPECT_LE(backoff.next(), kSecond);
    for (int i = 0; i < 100; ++i) EXPECT_LE(backoff.next(), 30 * kSecond);
    EXPECT_GE(backoff.next(), 15 * kSecond);
    EXPECT_LE(backoff.next(6 * kSecond), 2 * kSecond);
}

TEST(RequestPolicy, AStaleReadIsBoundedAndNeverGoesBack) {
    const http::Response response{200, {{"X-Consul-LastContact", "2000"}, {"X-Consul-Index", "7"}}, ""};
    EXPECT_FALSE(is_too_stale(response, kMinute, 7));
    EXPECT_TRUE(is_too_stale(response, kSecond, 7));
    EXPECT_TRUE(is_too_stale(response, kMinute, 8));
}

TEST(Lease, ARenewalToZeroSecondsHasReachedMaxTtl) {
    EXPECT_TRUE(is_near_max_ttl(make_lease(0, 0, true), 10 * kSecond));
    EXPECT_FALSE(is_near_max_ttl(make_lease(0, 2 * kSecond, true), 2 * kSecond));
    EXPECT_FALSE(is_near_max_ttl(make_lease(0, 0, true), 0));
}

}  // namespace
}  // namespace drover::agent
