// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/work_lane.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <future>
#include <latch>
#include <memory>
#include <vector>

namespace drover::sdk {
namespace {

// Jobs that wait in a WorkLane occupy no thread, so the pool can still run other jobs.
TEST(WorkLane, RunsItsLimitAtATimeAndKeepsNoThreadForTheRest) {
    constexpr int kJobs = 50;
    std::latch gate(1);
    std::atomic<int> running = 0, most = 0, done = 0;
    ThreadPool pool({.threads_max = kJobs});
    WorkLane lane(pool, 2);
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
    pool.post([&] { other.set_value(); });
    EXPECT_EQ(other.get_future().wait_for(std::chrono::seconds(20)), std::future_status::ready);
    EXPECT_LE(pool.threads(), 3u);
    gate.count_down();
    pool.stop();  // waits for the queued jobs
    EXPECT_EQ(done, kJobs);
    EXPECT_LE(most, 2);
}

TEST(WorkLane, HungResourcesLeaveRoomForOtherJobs) {
    std::latch gate(1);
    ThreadPool pool({.threads_max = 32});
    WorkLane lane(pool, 8);
    const auto runs = [&](const std::string& resource) {
        const auto done = std::make_shared<std::promise<void>>();
        auto future = done->get_future();
        lane.post([done] { done->set_value(); }, {}, resource);
        return future.wait_for(std::chrono::seconds(20)) == std::future_status::ready;
    };
    std::atomic<int> finished = 0;
    const auto hang = [&] {
        gate.wait();
        ++finished;
    };
    for (int i = 0; i < 20; ++i) lane.post(hang, {}, "home");
    EXPECT_TRUE(runs("data"));
    for (int i = 0; i < 20; ++i) lane.post(hang, {}, std::to_string(i));
    EXPECT_TRUE(runs(""));
    gate.count_down();
    pool.stop();
    EXPECT_EQ(finished, 40);
}

TEST(WorkLane, KeepsTheOrder) {
    std::vector<int> order;  // needs no lock, because the lane runs one job at a time
    ThreadPool pool({.threads_max = 4});
    WorkLane lane(pool, 1);
    for (int i = 0; i < 50; ++i) lane.post([&, i] { order.push_back(i); });
    pool.stop();
    ASSERT_EQ(order.size(), 50u);
    EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
}

}  // namespace
}  // namespace drover::sdk
