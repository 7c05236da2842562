// SPDX-License-Identifier: Apache-2.0
// Tests autopilot's rules at the boundaries of each setting.
#include "server-lite/membership/autopilot.h"

#include <gtest/gtest.h>

#include "base/clock.h"

namespace drover::server {
namespace {

model::AutopilotConfiguration autopilot() {
    model::AutopilotConfiguration config;
    config.set_cleanup_dead_servers(true);
    config.set_last_contact_threshold(200 * kMillisecond);
    config.set_max_trailing_logs(250);
    config.set_server_stabilization_time(10 * kSecond);
    return config;
}

cluster::ServerHealth follower(int64_t contact_ms, uint64_t term, uint64_t index) {
    cluster::ServerHealth server;
    server.set_serf_status("alive");
    server.set_last_contact(contact_ms * kMillisecond);
    server.set_last_term(term);
    server.set_last_index(index);
    return server;
}

TEST(Autopilot, HealthRequiresRecentContactAndASmallLag) {
    const auto leader = follower(0, 3, 1000);
    EXPECT_TRUE(is_healthy(autopilot(), follower(200, 3, 750), leader));
    EXPECT_FALSE(is_healthy(autopilot(), follower(201, 3, 750), leader));
    EXPECT_FALSE(is_healthy(autopilot(), follower(200, 2, 750), leader));
    EXPECT_FALSE(is_healthy(autopilot(), follower(200, 3, 749), leader));
    auto failed = follower(0, 3, 1000);
    failed.set_serf_status("failed");
    EXPECT_FALSE(is_healthy(autopilot(), failed, leader));
}

TEST(Autopilot, KeepsAFailedVoterAtTheMinimumQuorum) {
    auto config = autopilot();
    EXPECT_FALSE(can_remove_voter(config, 3, 3));  // a replacement must join first
    EXPECT_TRUE(can_remove_voter(config, 4, 3));
    config.set_min_quorum(2);
    EXPECT_TRUE(can_remove_voter(config, 3, 3));
    EXPECT_FALSE(can_remove_voter(config, 2, 3));
    config.set_min_quorum(5);
    EXPECT_FALSE(can_remove_voter(config, 5, 3));
    EXPECT_TRUE(can_remove_voter(config, 6, 3));
    config.set_cleanup_dead_servers(false);
    EXPECT_FALSE(can_remove_voter(config, 6, 3));
}

TEST(Autopilot, ANewLeaderSkipsTheStabilizationTime) {
    EXPECT_EQ(required_stable_time(autopilot(), 0), 0);
    EXPECT_EQ(required_stable_time(autopilot(), 10 * kSecond), 0);
    EXPECT_EQ(required_stable_time(autopilot(), 11 * kSecond), 10 * kSecond);
}

TEST(Autopilot, FailureToleranceCountsVotersAboveQuorum) {
    EXPECT_EQ(failure_tolerance(1, 1), 0);
    EXPECT_EQ(failure_tolerance(3, 3), 1);
    EXPECT_EQ(failure_tolerance(3, 2), 0);
    EXPECT_EQ(failure_tolerance(5, 5), 2);
    EXPECT_EQ(failure_tolerance(5, 2), 0);
}

}  // namespace
}  // namespace drover::server
