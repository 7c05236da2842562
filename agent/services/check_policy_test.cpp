// SPDX-License-Identifier: Apache-2.0
#include "agent/services/check_policy.h"

#include <gtest/gtest.h>

#include "base/clock.h"

namespace drover::agent {
namespace {

// Maps a sequence of results to the status after each, as the letters p(assing), w(arning) and c(ritical).
std::string statuses(const Check& check, std::string_view found) {
    CheckThresholds thresholds(check);
    std::string out;
    for (char c : found)
        out += check_status_text(thresholds.record(c == 'p'   ? CheckStatus::Passing
                                                   : c == 'w' ? CheckStatus::Warning
                                                              : CheckStatus::Critical))[0];
    return out;
}

TEST(CheckThresholds, SuccessBeforePassing) {
    EXPECT_EQ(statuses({}, "pcwpc"), "pcwpc");
    EXPECT_EQ(statuses({.success_before_passing = 3}, "pcpppcppcppp"), "pcccpccccccp");
}

TEST(CheckThresholds, FailuresBeforeCritical) {
    EXPECT_EQ(statuses({.failures_before_critical = 3}, "pccpccc"), "ppppppc");
    EXPECT_EQ(statuses({.failures_before_warning = 2, .failures_before_critical = 3}, "pccc"), "ppwc");
}

TEST(CheckThresholds, TheFirstRunDecidesWithoutAnInitialStatus) {
    EXPECT_EQ(statuses({.success_before_passing = 3}, "p"), "p");
    EXPECT_EQ(statuses({.initial_status = CheckStatus::Critical, .success_before_passing = 3}, "ppp"), "ccp");
    EXPECT_EQ(statuses({.initial_status = CheckStatus::Passing, .failures_before_critical = 3}, "ccc"),
              "ppc");
}

TEST(CheckThresholds, AStartingServiceIsRetriedWithBackoff) {
    const Check check{.interval_ns = 10 * kSecond};
    int64_t now = 0;
    std::string at;
    for (int failures = 1; failures <= 6; ++failures) {
        now = next_try(check, failures, now);
        at += fmt::format("{} ", now / kSecond);
    }
    EXPECT_EQ(at, "1 3 7 15 25 35 ");
}

TEST(CheckThresholds, RunsAreSpreadOverTheInterval) {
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
        // A run that overruns its interval skips the next slot.
        EXPECT_EQ(next_run(check, second, second + 11 * kSecond), second + 20 * kSecond);
        ++in_part[second / kSecond % kParts];
    }
    for (int count : in_part) EXPECT_NEAR(count, kChecks / kParts, 60);
}

}  // namespace
}  // namespace drover::agent
