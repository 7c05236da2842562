// SPDX-License-Identifier: Apache-2.0
// Tests, on simulated time, that large jobs are scheduled one at a time and in order, but only after a plan
// has had many placements rejected.
#include "server-lite/broker/plan_throttle.h"

#include <gtest/gtest.h>

#include "server-lite/runtime/simulated_runtime.h"

namespace drover::server {
namespace {

model::Job job_with_counts(std::initializer_list<int> counts) {
    model::Job job;
    for (const int count : counts) job.add_task_groups()->set_count(count);
    return job;
}

TEST(PlanThrottle, AppliesToLargeJobsAfterALargeConflict) {
    SimulatedRuntime runtime(1);
    PlanThrottle throttle(runtime);
    const auto large = job_with_counts({PlanThrottle::kLargeCount - 1, 1});
    throttle.refused(PlanThrottle::kLargeCount - 1);
    EXPECT_FALSE(throttle.needed_for(large));
    throttle.refused(PlanThrottle::kLargeCount);
    EXPECT_TRUE(throttle.needed_for(large));
    EXPECT_FALSE(throttle.needed_for(job_with_counts({PlanThrottle::kLargeCount - 1})));
    runtime.run_for(PlanThrottle::kDurationNs + 1);
    EXPECT_FALSE(throttle.needed_for(large));
}

TEST(PlanThrottle, GrantsOneTurnAtATimeInOrder) {
    SimulatedRuntime runtime(1);
    PlanThrottle throttle(runtime);
    const auto workers = runtime.waiting_pool(3);
    std::vector<PlanThrottle::Turn> given(3);
    for (auto& turn : given) {
        workers->post([&] { turn = throttle.take(); });
        runtime.run_for(kSecond);
    }
    for (size_t next = 0; next < given.size(); ++next) {
        for (size_t i = 0; i < given.size(); ++i)
            EXPECT_EQ(given[i] != nullptr, i == next) << i << " " << next;
        given[next].reset();
        runtime.run_for(kSecond);
    }
}

}  // namespace
}  // namespace drover::server
