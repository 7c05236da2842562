// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/sample_rounds.h"

#include <gtest/gtest.h>

#include <future>
#include <latch>
#include <thread>

#include "base/clock.h"

namespace drover::sdk {
namespace {

using std::chrono::milliseconds;
constexpr std::chrono::seconds kLong{20};

SampleRounds& rounds() {  // lives as long as the process: its alarms call it
    static auto* const pool = new ThreadPool({.threads_max = 16});
    static auto* const made = new SampleRounds(*pool);
    return *made;
}

struct Member final : SampleRounds::Member {
    std::function<bool()> sample = [] { return true; };
    std::function<void()> write = [] {};
    bool take_sample() override { return sample(); }
    void write_sample() override { write(); }
};

TEST(SampleRounds, TheFirstSampleIsTakenAtOnce) {
    Member member;
    std::promise<void> written;
    member.write = [&] { written.set_value(); };
    rounds().begin(&member);
    EXPECT_EQ(written.get_future().wait_for(kLong), std::future_status::ready);
}

// However far apart they began. On a machine that stands still for a while a round may fall apart, the next may not.
TEST(SampleRounds, AllOfAPeriodAreSampledThenWritten) {
    constexpr int kMembers = 20;
    constexpr milliseconds kPeriod{30};
    std::mutex mutex;
    std::string events;
    std::promise<void> together;
    bool over = false;
    std::latch ended(kMembers);
    std::vector<Member> members(kMembers);
    const std::string whole = std::string(kMembers, 's') + std::string(kMembers, 'w');
    for (Member& member : members) {
        member.sample = [&] {
            std::lock_guard lock(mutex);
            events += 's';
            return true;
        };
        member.write = [&] {
            std::unique_lock lock(mutex);
            events += 'w';
            if (!over && events.find(whole) != std::string::npos) {
                over = true;
                together.set_value();
            }
            const bool last = over;
            lock.unlock();  // the mutex may be gone once all have ended
            last ? ended.count_down() : rounds().join(&member, kPeriod);
        };
        rounds().begin(&member);
        std::this_thread::yield();
    }
    EXPECT_EQ(together.get_future().wait_for(kLong), std::future_status::ready) << events.substr(0, 400);
    {
        std::lock_guard lock(mutex);
        over = true;
    }
    ended.wait();
}

TEST(SampleRounds, WhoBlocksKeepsNobodyWaiting) {
    constexpr milliseconds kPeriod{10};
    constexpr int kOthers = 5;
    std::latch written(kOthers);
    std::promise<void> released;
    Member blocked;
    blocked.sample = [&] {
        written.wait();
        return true;
    };
    blocked.write = [&] { released.set_value(); };
    std::vector<Member> others(kOthers);
    for (Member& other : others) other.write = [&] { written.count_down(); };
    rounds().join(&others[0], kPeriod);  // it is sampled first, and written by another thread than its own
    rounds().join(&blocked, kPeriod);
    for (int i = 1; i < kOthers; ++i) rounds().join(&others[static_cast<size_t>(i)], kPeriod);
    EXPECT_EQ(released.get_future().wait_for(kLong), std::future_status::ready);
}

TEST(SampleRounds, WhoLeavesIsNotCalled) {
    constexpr milliseconds kPeriod{500};  // it must have left before the first round
    Member gone, stays;
    std::atomic<int> calls = 0;
    std::promise<void> sampled;
    gone.sample = [&] { return ++calls > 0; };
    stays.write = [&] { sampled.set_value(); };
    EXPECT_FALSE(rounds().leave(&gone, kPeriod));
    rounds().join(&gone, kPeriod);
    rounds().join(&stays, kPeriod);
    EXPECT_TRUE(rounds().leave(&gone, kPeriod));
    EXPECT_FALSE(rounds().leave(&gone, kPeriod));
    EXPECT_EQ(sampled.get_future().wait_for(kLong), std::future_status::ready);
    EXPECT_EQ(calls, 0);
}

// Percentages of an interval that is next to nothing say nothing. Here at all distances from the next round.
TEST(SampleRounds, NobodyIsSampledTwiceInHalfAPeriod) {
    constexpr milliseconds kPeriod{10};
    constexpr int kTimes = 20;
    std::atomic<bool> over = false;
    std::promise<void> ended;
    Member keeper;  // of the group and its rounds
    keeper.write = [&] { over ? ended.set_value() : rounds().join(&keeper, kPeriod); };
    rounds().begin(&keeper);
    for (int i = 0; i < kTimes; ++i) {
        std::promise<int64_t> sampled;
        Member late;
        late.sample = [&] {
            sampled.set_value(mono_now());
            return false;
        };
        const int64_t joined_ns = mono_now() + i * std::chrono::nanoseconds(kPeriod).count() / kTimes;
        while (mono_now() < joined_ns) std::this_thread::yield();
        rounds().join(&late, kPeriod);
        EXPECT_GE(sampled.get_future().get() - joined_ns, std::chrono::nanoseconds(kPeriod).count() / 2);
    }
    over = true;
    ended.get_future().wait();
}

}  // namespace
}  // namespace drover::sdk
