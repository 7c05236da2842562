// SPDX-License-Identifier: Apache-2.0
// Tests each region's next step in a multiregion deployment.
#include "server-lite/scheduler/reconcile/multiregion.h"

#include <gtest/gtest.h>

#include "base/strings.h"

namespace drover::server {
namespace {

// Returns the next status of each region, or "-" for no change.
std::string next_in_regions(int64_t max_parallel, const std::string& on_failure, std::string_view now) {
    model::MultiregionStrategy strategy;
    strategy.set_max_parallel(max_parallel);
    strategy.set_on_failure(on_failure);
    std::vector<std::string> statuses, next;
    for (const auto& status : split(now, ' ')) statuses.emplace_back(status == "?" ? "" : status);
    for (size_t own = 0; own < statuses.size(); ++own) {
        const bool asks = !statuses[own].empty() && statuses[own] != "failed";
        const auto step = asks ? multiregion_step(strategy, statuses, own) : "";
        next.emplace_back(step.empty() ? "-" : step);
    }
    return join(next, " ");
}

TEST(Multiregion, RegionsTakeTurnsAndEndTogether) {
    EXPECT_EQ(next_in_regions(0, "", "pending pending pending"), "running running running");
    EXPECT_EQ(next_in_regions(2, "", "pending pending pending"), "running running -");
    EXPECT_EQ(next_in_regions(1, "", "blocked pending pending"), "- running -");
    EXPECT_EQ(next_in_regions(1, "", "? pending pending"), "- - -");
    EXPECT_EQ(next_in_regions(1, "", "blocked blocked ?"), "- - -");
    EXPECT_EQ(next_in_regions(1, "", "blocked blocked blocked"), "successful successful successful");
}

TEST(Multiregion, AFailurePropagatesAccordingToOnFailure) {
    EXPECT_EQ(next_in_regions(1, "", "blocked failed pending"), "- - failed");
    EXPECT_EQ(next_in_regions(1, "fail_all", "blocked failed pending"), "failed - failed");
    EXPECT_EQ(next_in_regions(1, "fail_local", "blocked failed pending"), "- - running");
}

}  // namespace
}  // namespace drover::server
