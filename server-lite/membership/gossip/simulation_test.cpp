// SPDX-License-Identifier: Apache-2.0
// Simulates up to hundreds of servers with packet loss, delays and partitions. A failure prints its seed.
// DROVER_GOSSIP_SEEDS=N runs one seed, and DROVER_GOSSIP_SEEDS=1-10000 a range.
#include "server-lite/testing/gossip_simulation.h"

#include <gtest/gtest.h>

#include <numeric>

namespace drover::server::gossip {
namespace {

void join_all(Simulation& world, size_t servers) {
    while (world.servers.size() < servers) world.add();
    for (size_t n = 1; n < servers; ++n) world.join(n, world.random() % n);
}

std::vector<uint64_t> seeds(uint64_t count) {
    uint64_t first = 1;
    if (const char* text = std::getenv("DROVER_GOSSIP_SEEDS")) {
        char* rest = nullptr;
        first = std::strtoull(text, &rest, 10);
        count = *rest == '-' ? std::strtoull(rest + 1, nullptr, 10) - first + 1 : 1;
    }
    std::vector<uint64_t> all(count);
    std::iota(all.begin(), all.end(), first);
    return all;
}

TEST(GossipSimulation, ALargePoolConverges) {
    Simulation world(1);
    world.loss = 0.02;
    join_all(world, 150);
    const int64_t took = world.run_until([&] { return world.agree(); }, 2 * kMinute);
    EXPECT_GE(took, 0);
    world.run(kMinute);
    world.datagrams = 0;
    world.run(10 * kSecond);
    // An idle pool sends one ping and one ack per server and second.
    EXPECT_LE(world.datagrams, 2u * 150 * 10 * 5 / 4);
}

// The expected detection times allow for one probe, the suspicion timeout and spreading the news by gossip.
TEST(GossipSimulation, DetectsAFailureInTime) {
    for (const uint64_t seed : seeds(10)) {
        Simulation world(seed);
        world.loss = 0.05;
        const size_t count = std::array<size_t, 5>{2, 3, 5, 7, 40}[seed % 5];
        join_all(world, count);
        ASSERT_GE(world.run_until([&] { return world.agree(); }, kMinute), 0) << "seed " << seed;
        const size_t dead = world.random() % count;
        world.kill(dead);
        const int64_t took = world.run_until([&] { return world.agree(); }, kMinute);
        ASSERT_GE(took, 0) << "seed " << seed;
        EXPECT_LE(took, count <= 3 ? 12 * kSecond : 30 * kSecond)
            << "seed " << seed << ", " << count << " servers";
    }
}

TEST(GossipSimulation, PacketLossAndASlowPeerCauseNoFalseFailures) {
    for (const uint64_t seed : seeds(3)) {
        Simulation world(seed);
        join_all(world, 15);
        ASSERT_GE(world.run_until([&] { return world.agree(); }, kMinute), 0) << "seed " << seed;
        world.loss = 0.15;
        world.delay_ns_max = 150 * kMillisecond;
        world.servers[3].lag_ns = 2 * kSecond;  // it handles both acks and pings late
        world.run(3 * kMinute);
        // Healthy servers never declare each other failed.
        for (size_t viewer = 0; viewer < world.servers.size(); ++viewer)
            for (const Event& event : world.servers[viewer].events)
                if (event.change == Change::Failed && viewer != 3) {
                    EXPECT_EQ(event.member.name(), world.servers[3].self.name()) << "seed " << seed;
                }
        world.servers[3].lag_ns = 0;
        world.loss = 0;
        EXPECT_GE(world.run_until([&] { return world.agree(); }, 2 * kMinute), 0) << "seed " << seed;
    }
}

TEST(GossipSimulation, MergesAfterAPartition) {
    for (const uint64_t seed : seeds(10)) {
        Simulation world(seed);
        const size_t count = 2 + world.random() % 20;
        join_all(world, count);
        ASSERT_GE(world.run_until([&] { return world.agree(); }, kMinute), 0) << "seed " << seed;
        for (auto& server : world.servers) server.side = static_cast<int>(world.random() % 2);
        world.servers[0].side = 0;
        world.servers[1].side = 1;
        world.run(3 * kMinute);
        EXPECT_EQ(world.view(0, 1), FAILED) << "seed " << seed;
        std::vector<size_t> failures;
        for (size_t n = 0; n < count; ++n) failures.push_back(world.count(n, Change::Failed));
        for (auto& server : world.servers) server.side = 0;
        EXPECT_GE(world.run_until([&] { return world.agree(); }, 2 * kMinute), 0) << "seed " << seed;
        world.run(2 * kMinute);
        EXPECT_TRUE(world.agree()) << "seed " << seed;
        // Merging the other side's view causes no new failures.
        for (size_t n = 0; n < count; ++n)
            EXPECT_EQ(world.count(n, Change::Failed), failures[n]) << "seed " << seed;
    }
}

TEST(GossipSimulation, APausedServerDeclaresNoPeerFailed) {
    for (const uint64_t seed : seeds(10)) {
        Simulation world(seed);
        join_all(world, 5);
        ASSERT_GE(world.run_until([&] { return world.agree(); }, kMinute), 0);
        world.servers[2].paused = true;
        world.run(kMinute + static_cast<int64_t>(world.random() % kSecond));
        EXPECT_EQ(world.view(0, 2), FAILED) << "seed " << seed;
        world.resume(2);
        EXPECT_GE(world.run_until([&] { return world.agree(); }, kMinute), 0) << "seed " << seed;
        EXPECT_EQ(world.count(2, Change::Failed), 0u) << "seed " << seed;
    }
}

// After a series of random faults, all live servers converge.
TEST(GossipSimulation, ConvergesAfterRandomFaults) {
    for (const uint64_t seed : seeds(50)) {
        Simulation world(seed);
        const size_t count = 2 + world.random() % 9;
        join_all(world, count);
        world.run(10 * kSecond);
        for (int fault = 0; fault < 12; ++fault) {
            const size_t one = world.random() % count;
            auto& server = world.servers[one];
            switch (world.random() % 8) {
                case 0:
                    world.kill(one);
                    break;
                case 1:
                    world.loss = static_cast<double>(world.random() % 40) / 100;
                    break;
                case 2:
                    server.side = static_cast<int>(world.random() % 3);
                    break;
                case 3:
                    server.lag_ns = static_cast<int64_t>(world.random() % 3) * kSecond;
                    break;
                case 4:
                    server.paused = true;
                    break;
                case 5:
                    if (server.pool) world.resume(one);
                    break;
                case 6:
                    if (server.pool) server.pool->leave(world.now);
                    break;
                default:
                    if (server.pool && server.pool->self().state() != LEFT) break;
                    world.start(one);
                    world.join(one, world.random() % count);
            }
            world.run(static_cast<int64_t>(world.random() % 40) * kSecond);
        }
        world.loss = 0;
        for (size_t n = 0; n < count; ++n) {
            auto& server = world.servers[n];
            server.side = 0;
            server.lag_ns = 0;
            if (server.paused && server.pool) world.resume(n);
            if (!server.pool || server.pool->self().state() == LEFT) world.start(n);
        }
        for (size_t n = 1; n < count; ++n) world.join(n, 0);
        EXPECT_GE(world.run_until([&] { return world.agree(); }, 3 * kMinute), 0) << "seed " << seed;
    }
}

TEST(GossipSimulation, RepeatsExactlyFromItsSeed) {
    auto history = [] {
        Simulation world(7);
        world.loss = 0.3;
        join_all(world, 9);
        world.run(kMinute);
        return std::pair(world.datagrams, world.bytes);
    };
    EXPECT_EQ(history(), history());
}

}  // namespace
}  // namespace drover::server::gossip
