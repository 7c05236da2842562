// SPDX-License-Identifier: Apache-2.0
#include "base/backoff.h"

#include <gtest/gtest.h>

namespace drover {
namespace {

TEST(Backoff, DoublesUpToTheMaximumUntilReset) {
    Backoff backoff(3, 20);
    for (const int64_t expected : {3, 6, 12, 20, 20}) EXPECT_EQ(backoff.next(), expected);
    EXPECT_EQ(backoff.retries(), 5);
    backoff.reset();
    EXPECT_EQ(backoff.retries(), 0);
    EXPECT_EQ(backoff.next(), 3);
}

TEST(Backoff, HandlesExtremeBounds) {
    EXPECT_EQ(backoff_delay(30, 20, 0), 20);
    EXPECT_EQ(backoff_delay(0, 20, 1000), 0);
    EXPECT_EQ(backoff_delay(1, INT64_MAX, 62), int64_t{1} << 62);
    EXPECT_EQ(backoff_delay(1, INT64_MAX, 1000), INT64_MAX);
    EXPECT_GT(with_jitter(INT64_MAX, UINT64_MAX, Jitter::Half), INT64_MAX / 2);
}

TEST(Backoff, JitterShortensOnlyTheCurrentDelay) {
    Backoff backoff(100, 1000);
    EXPECT_EQ(backoff.next(1023), 76);
    EXPECT_EQ(backoff.next(1023, Jitter::Half), 101);
    EXPECT_EQ(backoff.next(512), 350);
    EXPECT_EQ(backoff.next(0), 800);
}

}  // namespace
}  // namespace drover
