// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/leader_fault.h"

#include <gtest/gtest.h>

#include "base/clock.h"

namespace drover::server {
namespace {

// Returns the offset of the successor's clock, or "stays".
std::string successor_by_clock(const std::vector<int64_t>& offset_seconds) {
    std::vector<FollowerView> followers;
    for (const int64_t offset : offset_seconds)
        followers.push_back({std::to_string(offset), false, offset * kSecond});
    const auto fault = find_leader_fault(followers, true);
    return fault ? fault->successor : "stays";
}

TEST(FindLeaderFault, ChoosesTheMedianClock) {
    EXPECT_EQ(successor_by_clock({}), "stays");
    EXPECT_EQ(successor_by_clock({600}), "stays");
    EXPECT_EQ(successor_by_clock({10, 600}), "stays");
    EXPECT_EQ(successor_by_clock({-600, 600}), "stays");
    EXPECT_EQ(successor_by_clock({600, 11}), "11");
    EXPECT_EQ(successor_by_clock({-600, -11}), "-11");
    EXPECT_EQ(successor_by_clock({0, 0, 600, 600}), "stays");
    EXPECT_EQ(successor_by_clock({0, 600, 601, 900}), "600");
}

TEST(FindLeaderFault, NeedsAMajorityOfBrokenLinksOrAnInvalidCertificate) {
    EXPECT_FALSE(find_leader_fault({{"a", true}, {"b", false}}, true));
    EXPECT_TRUE(find_leader_fault({{"a", true}, {"b", true}}, true));
    EXPECT_TRUE(find_leader_fault({{"a", true}, {"b", false}}, false));
    EXPECT_FALSE(find_leader_fault({}, false));
}

}  // namespace
}  // namespace drover::server
