// SPDX-License-Identifier: Apache-2.0
// Goal: large jobs take turns only after a large collision, and then one at a time, in order.
// Method: workers on simulated time.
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

TEST(PlanThrottle, AreForLargeJobsForAWhileAfterALargeCollision) {
    SimulatedRuntime runtime(1);
    PlanThrottle turns(runtime);
    const auto large = job_with_counts({PlanThrottle::kLarge - 1, 1});
    turns.refused(PlanThrottle::kLarge - 1);
    EXPECT_FALSE(turns.needed_for(large));
    turns.refused(PlanThrottle::kLarge);
    EXPECT_TRUE(turns.needed_for(large));
    EXPECT_FALSE(turns.needed_for(job_with_counts({PlanThrottle::kLarge - 1})));
    runtime.run_for(PlanThrottle::kLasts + 1);
    EXPECT_FALSE(turns.needed_for(large));
}

TEST(PlanThrottle, ComeOneAtATimeInTheOrderAskedFor) {
    SimulatedRuntime runtime(1);
    PlanThrottle turns(runtime);
    const auto workers = runtime.waiting_pool(3);
    std::vector<PlanThrottle::Turn> given(3);
    for (auto& turn : given) {
        workers->post([&] { turn = turns.take(); });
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
