// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/user_pool.h"

#include <gtest/gtest.h>

#include <optional>

namespace drover::agent {
namespace {

TEST(UserPool, GivesEachIdOnceUntilItIsGivenBack) {
    UserPool pool(100, 102);
    pool.hold(101);
    auto a = pool.take(1);
    ASSERT_TRUE(a);
    EXPECT_EQ(a->id(), 102u) << "101 is held";
    std::optional<UserPool::Lease> b = std::move(*pool.take(5));
    EXPECT_EQ(b->id(), 100u);
    auto none = pool.take(0);
    ASSERT_FALSE(none);
    EXPECT_EQ(none.error().code(), Code::ResourceExhausted);
    EXPECT_NE(none.error().message().find("100 to 102"), std::string::npos);
    b.reset();
    EXPECT_EQ(pool.take(7)->id(), 100u);
    {
        const UserPool::Lease held(pool, 101);  // a record's
    }
    EXPECT_EQ(pool.take(0)->id(), 100u);
    EXPECT_EQ(pool.take(1)->id(), 101u);
}

TEST(UserPool, AnEmptyRangeHasNone) {
    UserPool pool(2, 1);
    EXPECT_FALSE(pool.take(0));
}

}  // namespace
}  // namespace drover::agent
