// SPDX-License-Identifier: Apache-2.0
// Tests stall detection on simulated time.
#include "server-lite/log/log_thread.h"

#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

TEST(LogThread, ReportsAStallOnlyWhileAnEventBlocks) {
    auto& clock = testing::simulation();
    LogThread thread(clock);
    const auto stalled_after = [&](int64_t ns) {
        testing::advance(ns);
        raft::Standing standing;
        thread.report_stall(standing);
        return !standing.failure.empty();
    };
    thread.start([] { return LogThread::kNoHurry; }, [] {});
    EXPECT_FALSE(stalled_after(kMinute));
    thread.post([&] {
        std::mutex mutex;
        std::condition_variable never;
        std::unique_lock lock(mutex);
        clock.wait(
            never, lock, [] { return false; }, kMinute);
    });
    EXPECT_FALSE(stalled_after(9 * kSecond));
    EXPECT_TRUE(stalled_after(2 * kSecond));
    EXPECT_FALSE(stalled_after(kMinute));
}

}  // namespace
}  // namespace drover::server
