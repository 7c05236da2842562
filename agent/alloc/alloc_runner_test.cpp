// SPDX-License-Identifier: Apache-2.0
// When an allocation ends by its own clock, or waits with its end. Method: as in alloc_registry_test.cpp.
#include <future>

#include "agent/common/lifecycle_hook.h"
#include "agent/testing/test_agent.h"
#include "base/clock.h"
#include "proto/model/inventory.pb.h"

namespace drover::agent {
namespace {

class AllocRunnerTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        boot();
    }
};

TEST_F(AllocRunnerTest, MaxRunDurationEndsItAsComplete) {
    alloc_ = make_alloc("batch");
    alloc_.mutable_job()->mutable_task_groups(0)->set_max_run_duration(200 * kMillisecond);
    const int64_t begin = mono_now();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_GE(mono_now() - begin, 200 * kMillisecond);
    EXPECT_NE(agent_->last(alloc_.id()).task_states().at("server").started_at(), 0);
}

TEST_F(AllocRunnerTest, MaxRunDurationHoldsForPoststopTasksToo) {
    alloc_ = make_alloc("batch");
    auto& group = *alloc_.mutable_job()->mutable_task_groups(0);
    group.set_max_run_duration(200 * kMillisecond);
    auto& after = *group.add_tasks();
    after = group.tasks(0);
    after.set_name("after");
    after.mutable_lifecycle()->set_hook("poststop");
    give();
    EXPECT_TRUE(agent_->wait(alloc_.id(), [](const model::Allocation& told) {
        return told.client_status() == "complete" && told.task_states().at("after").started_at() == 0 &&
               told.client_description() == "allocation exceeded max_run_duration";
    }));
}

TEST_F(AllocRunnerTest, AStopWaitsForTheGroupsShutdownDelay) {
    alloc_.mutable_job()->mutable_task_groups(0)->set_shutdown_delay(200 * kMillisecond);
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    const int64_t begin = mono_now();
    alloc_.set_desired_status("stop");
    alloc_.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_GE(mono_now() - begin, 200 * kMillisecond);
}

TEST_F(AllocRunnerTest, WhatAStopWaitsForIsTold) {
    alloc_.mutable_job()->mutable_task_groups(0)->set_shutdown_delay(3600 * kSecond);
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    alloc_.set_desired_status("stop");
    alloc_.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
    give();
    EXPECT_TRUE(shows("Waiting for shutdown_delay of 1h0m0s before killing the task."));
    alloc_.mutable_desired_transition()->set_no_shutdown_delay(true);
    alloc_.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
    give();
    EXPECT_TRUE(shows("Skipping shutdown_delay of 1h0m0s before killing the task."));
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
}

// The servers went back to a saved state, in which it runs.
TEST_F(AllocRunnerTest, AnEndThatTheServersForgotIsToldAgain) {
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    auto stopped = alloc_;
    stopped.set_desired_status("stop");
    stopped.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
    agent_->registry->apply({{alloc_.id(), stopped.alloc_modify_index()}}, {stopped});
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    agent_->registry->acknowledged(alloc_.id(), "complete");
    alloc_.set_client_status("running");
    alloc_.set_alloc_modify_index(stopped.alloc_modify_index() + 1);
    alloc_.set_namespace_("by which the new word is known");
    give();
    EXPECT_TRUE(agent_->wait(alloc_.id(), [&](const model::Allocation& update) {
        return update.namespace_() == alloc_.namespace_() && update.client_status() == "complete";
    }));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started.size(), 1u);
}

// Hands the callback of its stop to the test.
struct SlowStop : LifecycleHook {
    void stop(Done done) override { stopping.set_value(std::move(done)); }
    std::promise<Done> stopping;
};

TEST_F(AllocRunnerTest, AnUpdateDoesNotReportTheEndBeforeTheHooksHaveStopped) {
    const auto hook = std::make_shared<SlowStop>();
    agent_->deps().tasks.hooks.push_back({.name = "slow", .make = [hook](TaskControl&) { return hook; }});
    auto stopping = hook->stopping.get_future();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    const auto update = [this] {
        alloc_.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
        give();
        model::NodeInventory unused;  // it is made on the allocation's strand, after the update
        EXPECT_TRUE(agent_->registry->describe(AllocRegistry::Scope::All, unused));
    };
    alloc_.set_desired_status("stop");
    update();
    const auto finish_stop = stopping.get();
    update();  // the allocation may not have seen the task's end yet
    update();
    EXPECT_NE(agent_->last(alloc_.id()).client_status(), "complete");
    finish_stop({});
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
}

}  // namespace
}  // namespace drover::agent
