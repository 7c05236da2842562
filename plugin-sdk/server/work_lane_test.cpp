// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/work_lane.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <future>
#include <latch>
#include <memory>
#include <thread>
#include <vector>

#include "tests/support/eventually.h"

namespace drover::sdk {
namespace {

// Blocked calls must not keep others waiting: each gets a thread, up to the limit.
TEST(WorkerPool, GrowsWithWhatBlocks) {
    constexpr int kJobs = 20;
    std::latch together(kJobs);
    std::promise<void> all;
    std::atomic<int> left = kJobs;
    WorkerPool pool(kJobs);
    for (int i = 0; i < kJobs; ++i) {
        pool.post([&] {
            together.arrive_and_wait();  // only passes when all of them run at the same time
            if (--left == 0) all.set_value();
        });
    }
    EXPECT_EQ(all.get_future().wait_for(std::chrono::seconds(20)), std::future_status::ready);
}

TEST(WorkerPool, RunsEverythingWithinItsLimit) {
    std::atomic<int> done = 0, running = 0, most = 0;
    {
        WorkerPool pool(2);
        for (int i = 0; i < 200; ++i) {
            pool.post([&] {
                int now = ++running;
                int seen = most.load();
                while (now > seen && !most.compare_exchange_weak(seen, now)) {
                }
                std::this_thread::yield();
                --running;
                ++done;
            });
        }
    }
    EXPECT_EQ(done, 200);
    EXPECT_LE(most, 2);
}

// What waits in a lane holds no thread, so other jobs go on.
TEST(WorkLane, RunsItsLimitAtATimeAndKeepsNoThreadForTheRest) {
    constexpr int kJobs = 50;
    std::latch gate(1);
    std::atomic<int> running = 0, most = 0, done = 0;
    auto pool = std::make_unique<WorkerPool>(kJobs);
    WorkLane lane(*pool, 2);
    for (int i = 0; i < kJobs; ++i) {
        lane.post([&] {
            const int now = ++running;
            int seen = most.load();
            while (now > seen && !most.compare_exchange_weak(seen, now)) {
            }
            gate.wait();
            --running;
            ++done;
        });
    }
    std::promise<void> other;
    pool->post([&] { other.set_value(); });
    EXPECT_EQ(other.get_future().wait_for(std::chrono::seconds(20)), std::future_status::ready);
    EXPECT_LE(pool->threads(), 3u);
    gate.count_down();
    pool.reset();  // waits for what is queued
    EXPECT_EQ(done, kJobs);
    EXPECT_LE(most, 2);
}

TEST(WorkLane, KeepsTheOrder) {
    std::vector<int> order;  // of a lane of one: no two of its jobs meet here
    auto pool = std::make_unique<WorkerPool>(4);
    WorkLane lane(*pool, 1);
    for (int i = 0; i < 50; ++i) lane.post([&, i] { order.push_back(i); });
    pool.reset();
    ASSERT_EQ(order.size(), 50u);
    EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
}

TEST(WorkerPool, IdleThreadsGo) {
    WorkerPool pool(4, 1'000'000);
    std::promise<void> ran;
    pool.post([&] { ran.set_value(); });
    ran.get_future().wait();
    EXPECT_TRUE(test_support::eventually([&] { return pool.threads(); }, 0u));
    std::promise<void> again;
    pool.post([&] { again.set_value(); });
    EXPECT_EQ(again.get_future().wait_for(std::chrono::seconds(20)), std::future_status::ready);
}

TEST(WorkerPool, TellsWhenItHasBecomeIdle) {
    std::atomic<int> times = 0;
    WorkerPool pool(4, 1'000'000, [&] { ++times; });
    for (int round = 1; round <= 2; ++round) {
        for (int i = 0; i < 4; ++i) pool.post([] {});
        EXPECT_TRUE(test_support::eventually([&] { return pool.threads() == 0 && times >= round; }));
    }
}

}  // namespace
}  // namespace drover::sdk
