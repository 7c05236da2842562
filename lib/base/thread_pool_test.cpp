// SPDX-License-Identifier: Apache-2.0
#include "base/thread_pool.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <latch>
#include <thread>

#include "tests/support/eventually.h"

namespace drover {
namespace {

TEST(ThreadPool, StopWaitsForThreadLocalDestructors) {
    static std::atomic<int> alive = 0;
    struct Local {
        Local() { ++alive; }
        ~Local() {
            std::this_thread::sleep_for(std::chrono::milliseconds(50));
            --alive;
        }
    };
    ThreadPool pool({.threads_max = 3});
    for (int i = 0; i < 3; ++i) pool.post([] { thread_local const Local local; });
    pool.stop();
    EXPECT_EQ(alive, 0);
}

TEST(ThreadPool, GrowsToItsLimitAndThenQueues) {
    std::latch gate(1);
    std::atomic<int> started = 0;
    ThreadPool pool({.threads_max = 20});
    for (int i = 0; i < 200; ++i)
        pool.post([&] {
            ++started;
            gate.wait();
        });
    EXPECT_TRUE(test_support::eventually([&] { return started.load(); }, 20));
    EXPECT_EQ(pool.threads(), 20u);
    gate.count_down();
    pool.stop();
    EXPECT_EQ(started, 200);
    EXPECT_FALSE(pool.post([] {}));
}

TEST(ThreadPool, OneThreadRunsJobsInOrder) {
    for (const int64_t idle_ns : {0, 1}) {
        std::vector<int> order;
        ThreadPool pool({.idle_ns = idle_ns});
        for (int i = 0; i < 200; ++i) {
            pool.post([&, i] { order.push_back(i); });
            std::this_thread::yield();
        }
        pool.stop();
        EXPECT_EQ(order.size(), 200u);
        EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
    }
}

TEST(ThreadPool, RefusesJobsWhileTheQueueIsFull) {
    std::latch gate(1);
    ThreadPool pool({.threads_max = 2, .queue_max = 1});
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(pool.post([&] { gate.wait(); }));
    EXPECT_FALSE(pool.post([] {}));
    gate.count_down();
    EXPECT_TRUE(test_support::eventually([&] { return pool.post([] {}); }));
}

TEST(ThreadPool, StopCanDropQueuedJobs) {
    ThreadPool pool({.threads_max = 1});
    // Occupies the only thread until stop() is called.
    pool.post([&] { EXPECT_TRUE(test_support::eventually([&] { return !pool.post([] {}); })); });
    pool.post([] { ADD_FAILURE() << "a dropped job ran"; });
    pool.stop(ThreadPool::Queued::Drop);
}

TEST(ThreadPool, IdleThreadsExitAndTheLastOneReportsIt) {
    std::atomic<int> ran = 0, idle = 0;
    ThreadPool pool({.threads_max = 4, .idle_ns = 1'000'000, .on_idle = [&] { ++idle; }});
    for (int round = 1; round <= 2; ++round) {
        for (int i = 0; i < 4; ++i) pool.post([&] { ++ran; });
        EXPECT_TRUE(test_support::eventually([&] { return pool.threads(); }, 0u));
        EXPECT_EQ(ran, 4 * round);
        EXPECT_GE(idle, round);
    }
}

TEST(ThreadPool, RunsAJobPostedWhileTheLastThreadExits) {
    std::atomic<bool> ran = false;
    ThreadPool pool({.idle_ns = 1, .on_idle = [&] {
                         if (!ran) pool.post([&] { ran = true; });
                     }});
    pool.post([] {});
    EXPECT_TRUE(test_support::eventually([&] { return ran.load(); }));
}

}  // namespace
}  // namespace drover
