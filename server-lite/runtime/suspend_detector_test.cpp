// SPDX-License-Identifier: Apache-2.0
// Tests that deadlines restart after the server was suspended.
#include "server-lite/runtime/suspend_detector.h"

#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

TEST(SuspendDetectorTest, DetectsALongGap) {
    SuspendDetector awake(system_runtime());
    EXPECT_EQ(awake.since(kHour, 1), 1);
    EXPECT_EQ(awake.since(kHour + 4 * kSecond, 2), 1);
    EXPECT_EQ(awake.since(kHour + 8 * kSecond, 3), 1);
    EXPECT_EQ(awake.since(kHour + 13 * kSecond, 4), 4);
    EXPECT_EQ(awake.since(kHour + 14 * kSecond, 5), 4);
}

TEST_F(CoreTest, ExtendsHeartbeatsAfterASuspension) {
    start();
    put(register_node_command());
    testing::advance(kMillisecond);  // the wake-up time must differ from the start time
    core_->term()->heartbeats.start(node_.id(), 0);
    core_->awake.since(runtime_.mono_now() + kHour,
                       runtime_.unix_now());  // simulates an hour's suspension
    run_due_timers();
    core_->pool.stop();  // runs the queued work
    EXPECT_EQ(core_->term()->heartbeats.active(), 1u);
}

TEST_F(CoreTest, ExtendsADrainAfterASuspension) {
    job_.set_type("batch");  // batch allocations migrate only at the deadline
    start();
    put(register_job_command());
    put(register_node_command());
    put(placement());
    auto drain = drain_command();
    auto& strategy = *drain.mutable_node_drain()->mutable_strategy();
    strategy.set_deadline(kMinute);
    strategy.set_force_deadline(runtime_.unix_now() - kSecond);
    put(std::move(drain));
    core_->term()->drainer.look(node_.id());
    put(register_job_command());  // once this write is applied, so are all earlier proposals
    EXPECT_TRUE(core_->store.snapshot()->node(node_.id())->has_drain_strategy());
    EXPECT_FALSE(alloc()->alloc->desired_transition().migrate());
}

TEST_F(CoreTest, ExtendsADeploymentAfterASuspension) {
    start();
    put(register_job_command());
    put(register_node_command());
    const int64_t step = runtime_.unix_now();
    core_->awake.since(runtime_.mono_now() + kHour,
                       runtime_.unix_now());  // simulates an hour's suspension
    auto command = rollout();
    auto& group = command.mutable_plan()->mutable_deployment()->mutable_task_groups()->at("g");
    group.set_progress_deadline(1);
    group.set_require_progress_by(step + 1);
    put(std::move(command));
    core_->term()->deployments.look("d");
    run_due_timers();
    core_->pool.stop();           // runs the queued work
    put(register_job_command());  // once this write is applied, so are all earlier proposals
    EXPECT_EQ(deployment_status(), "running");
}

}  // namespace
}  // namespace drover::server
