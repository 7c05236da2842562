// SPDX-License-Identifier: Apache-2.0
#include "agent/services/restart_watch.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

model::ServiceCheck check(int64_t limit, int64_t grace_ns = 0, bool ignore_warnings = false) {
    model::ServiceCheck out;
    out.set_interval(10 * kSecond);
    out.mutable_check_restart()->set_limit(limit);
    out.mutable_check_restart()->set_grace(grace_ns);
    out.mutable_check_restart()->set_ignore_warnings(ignore_warnings);
    return out;
}

// Returns the number of the run that triggers a restart, or 0. Runs are at 5 s, 15 s, 25 s and so on.
size_t restart_at(const model::ServiceCheck& check, std::string_view runs) {
    constexpr int64_t kBegan = 1000 * kSecond;
    RestartWatch watch(check, kBegan);
    int64_t now = kBegan + 5 * kSecond;
    for (size_t i = 0; i < runs.size(); ++i, now += 10 * kSecond)
        if (watch.due(runs[i] == 'p'   ? CheckStatus::Passing
                      : runs[i] == 'w' ? CheckStatus::Warning
                                       : CheckStatus::Critical,
                      now))
            return i + 1;
    return 0;
}

TEST(RestartWatch, RestartsAtTheFailureLimit) {
    EXPECT_EQ(restart_at(check(1), "ppc"), 3u);
    EXPECT_EQ(restart_at(check(3), "ccpccpccc"), 9u);
    EXPECT_EQ(restart_at(check(0), "cccccccc"), 0u);
}

TEST(RestartWatch, FailuresWithinTheGraceDoNotCount) {
    EXPECT_EQ(restart_at(check(1, 20 * kSecond), "cccc"), 3u);
}

TEST(RestartWatch, WarningsCountUnlessTheyAreIgnored) {
    EXPECT_EQ(restart_at(check(1), "pw"), 2u);
    EXPECT_EQ(restart_at(check(1, 0, true), "pwc"), 3u);
}

// drover checks a starting service more often than Nomad does. The extra failures must not make check_restart
// restart the task any sooner.
TEST(RestartWatch, EarlyRetriesDoNotHastenTheRestart) {
    RestartWatch watch(check(2), kSecond);
    for (const int64_t second : {1, 2, 4, 8, 15})
        EXPECT_FALSE(watch.due(CheckStatus::Critical, second * kSecond));
    EXPECT_TRUE(watch.due(CheckStatus::Critical, 18 * kSecond));
}

}  // namespace
}  // namespace drover::agent
