// SPDX-License-Identifier: Apache-2.0
#include "agent/services/check_policy.h"

#include <gtest/gtest.h>

#include "base/clock.h"

namespace drover::agent {
namespace {

// Runs as letters, and the status after each: p(assing), w(arning), c(ritical).
std::string judged(const Check& check, std::string_view found) {
    CheckJudge judge(check);
    std::string out;
    for (char c : found)
        out += check_status_text(judge.judge(c == 'p'   ? CheckStatus::Passing
                                             : c == 'w' ? CheckStatus::Warning
                                                        : CheckStatus::Critical))[0];
    return out;
}

TEST(CheckJudge, EachRunCountsUnlessTheJobWantsSeveral) {
    EXPECT_EQ(judged({}, "pcwpc"), "pcwpc");
    EXPECT_EQ(judged({.success_before_passing = 3}, "pcpppcppcppp"), "pcccpccccccp");
}

TEST(CheckJudge, FailuresBeforeCritical) {
    EXPECT_EQ(judged({.failures_before_critical = 3}, "pccpccc"), "ppppppc");
    EXPECT_EQ(judged({.failures_before_warning = 2, .failures_before_critical = 3}, "pccc"), "ppwc");
}

TEST(CheckJudge, TheFirstRunCountsAtOnceWhereNothingIsKnown) {
    EXPECT_EQ(judged({.success_before_passing = 3}, "p"), "p");
    EXPECT_EQ(judged({.initial_status = CheckStatus::Critical, .success_before_passing = 3}, "ppp"), "ccp");
    EXPECT_EQ(judged({.initial_status = CheckStatus::Passing, .failures_before_critical = 3}, "ccc"), "ppc");
}

TEST(CheckJudge, AServiceThatStartsIsAskedSoonAndThenAtItsInterval) {
    const Check check{.interval_ns = 10 * kSecond};
    int64_t now = 0;
    std::string at;
    for (int failures = 1; failures <= 6; ++failures) {
        now = next_try(check, failures, now);
        at += fmt::format("{} ", now / kSecond);
    }
    EXPECT_EQ(at, "1 3 7 15 25 35 ");
}

TEST(CheckJudge, RunsAreSpreadOverTheInterval) {
    constexpr int64_t kNow = 1'000 * kSecond;
    constexpr int kChecks = 1000, kParts = 10;
    int in_part[kParts] = {};
    for (int i = 0; i < kChecks; ++i) {
        const Check check{.id = "check " + std::to_string(i), .interval_ns = 10 * kSecond};
        const int64_t first = first_run(check, kNow), second = next_run(check, first, first + kMillisecond);
        EXPECT_LE(first, kNow + kSecond);
        EXPECT_GE(second, first + 5 * kSecond);
        EXPECT_LE(second, first + 15 * kSecond);
        EXPECT_EQ(next_run(check, second, second + kMillisecond), second + 10 * kSecond);
        // One that took longer than its interval skips a turn.
        EXPECT_EQ(next_run(check, second, second + 11 * kSecond), second + 20 * kSecond);
        ++in_part[second / kSecond % kParts];
    }
    for (int count : in_part) EXPECT_NEAR(count, kChecks / kParts, 60);
}

}  // namespace
}  // namespace drover::agent
