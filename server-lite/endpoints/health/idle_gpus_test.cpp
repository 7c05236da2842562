// SPDX-License-Identifier: Apache-2.0
// Tests which idle GPUs `health` names.
#include "server-lite/endpoints/health/idle_gpus.h"

#include <gtest/gtest.h>

#include "simulator/replay/queue_fixture.h"

namespace drover::server {
namespace {

// The job "notebook" of the team "a" holds the four GPUs of the only node.
class IdleGpusTest : public ::testing::Test {
 protected:
    IdleGpusTest() { EXPECT_EQ(queue_.submit("notebook", 4, 24), "notebook"); }

    // Returns the problems if two of the GPUs have been idle for `idle_ns`, when the job has run for
    // `run_ns`.
    ProblemVector problems(int64_t idle_ns, int64_t run_ns, std::string_view readable = "a") {
        const auto state = queue_.cluster().state();
        const auto record = state->job_allocs("a", "notebook").front();
        Heartbeats::Received received{{}, record->brief.create_time + run_ns};
        for (const auto* id : {"0", "1"}) {
            auto& gpu = *received.report.add_gpus();
            gpu.set_id(id);
            gpu.set_idle_ns(idle_ns);
        }
        ProblemVector out;
        add_idle_gpus(
            *state, *state->node(record->brief.node_id), received,
            [readable](std::string_view ns) { return ns == readable; }, out);
        return out;
    }
    std::set<std::string> short_pools() {
        const auto state = queue_.cluster().state();
        return pools_short_of_gpus(*state, queue_.cluster().queue().entries(*state));
    }

    replay::QueueScenario queue_{1, "", {}, {replay::team_gpu_quota("small", 0, 1)}};
};

TEST_F(IdleGpusTest, OnlyLongIdleTimeWhileAllocatedCounts) {
    EXPECT_TRUE(problems(29 * kMinute, kHour).empty());
    EXPECT_TRUE(problems(kHour, 29 * kMinute).empty());
    const auto found = problems(kHour, 45 * kMinute);
    ASSERT_EQ(found.size(), 1U);
    EXPECT_EQ(
        found[0].description(),
        fmt::format("Job \"notebook\" of namespace \"a\" (allocation {:.8}) has not used 2 of its GPUs for "
                    "45 minutes, while other jobs wait for GPUs",
                    found[0].alloc_id()));
}

TEST_F(IdleGpusTest, TheJobIsNamedOnlyToItsReaders) {
    const auto found = problems(kHour, kHour, "b");
    ASSERT_EQ(found.size(), 1U);
    EXPECT_TRUE(found[0].description().starts_with("A job of another namespace has not used"));
    EXPECT_EQ(found[0].alloc_id(), "");
}

TEST_F(IdleGpusTest, OnlyAWaitForGpusMakesAPoolShortOfThem) {
    queue_.submit("over-quota", 2, 1, "small");
    queue_.submit(replay::make_job({"b", "memory"}, {100, 65'536}));
    EXPECT_TRUE(short_pools().empty());
    queue_.submit("trial", 1, 1, "b");
    EXPECT_EQ(short_pools(), std::set<std::string>{"default"});
}

}  // namespace
}  // namespace drover::server
