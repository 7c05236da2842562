// SPDX-License-Identifier: Apache-2.0
// Tests canary deployments on a whole server: promote, pause, fail and revert. tests/golden/scheduler covers
// the effects on individual allocations.
#include <gtest/gtest.h>

#include "base/clock.h"
#include "proto/cluster/rollouts.pb.h"
#include "server-lite/server.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

// Runs version 0 of a job, and updates it with one canary.
class Canaries : public ::testing::Test {
 protected:
    Canaries() : server_(start()), client_(server_->port()), job_(testing::service_job("web", 2)) {
        EXPECT_TRUE(client_.register_node());
        rules().set_canary(1);
    }
    model::UpdateStrategy& rules() { return *job_.mutable_task_groups(0)->mutable_update(); }
    void begin() {
        run(*server_, job_);
        old_ = client_.wait_for_allocs(2);
        ASSERT_TRUE(client_.report_healthy(old_));
        ASSERT_TRUE(eventually([&] { return latest().status() == "successful"; })) << latest().DebugString();
    }
    // Submits version 1 and returns its canary.
    model::Allocation update() {
        (*job_.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["NEW"] = "1";
        run(*server_, job_);
        return of_version(client_, 1).front();
    }
    model::Deployment latest() { return latest_deployment(*server_, "web"); }
    template <class Request>
    Result<DeploymentUpdateResponse> decide(std::string_view method, Request request) {
        request.set_deployment_id(latest().id());
        return call_rpc<DeploymentUpdateResponse>(server_->port(), method, request);
    }
    Result<DeploymentUpdateResponse> promote() {
        DeploymentPromoteRequest request;
        request.set_all(true);
        return decide("Rollouts.Promote", request);
    }
    Result<DeploymentUpdateResponse> pause(bool on) {
        DeploymentPauseRequest request;
        request.set_pause(on);
        return decide("Rollouts.Pause", request);
    }
    // Counts the allocations of version 0 that should still run.
    size_t old_running() {
        size_t running = 0;
        for (const auto& before : old_)
            for (const auto& alloc : client_.allocs())
                running += alloc.id() == before.id() && alloc.desired_status() == "run";
        return running;
    }

    std::unique_ptr<Server> server_;
    FakeClient client_;
    model::Job job_;
    std::vector<model::Allocation> old_;
};

TEST_F(Canaries, AreAPercentageInSystemJobs) {
    const auto warnings = [&] {
        JobValidateRequest request;
        *request.mutable_job() = job_;
        const auto checked =
            call_rpc<JobValidateResponse>(server_->port(), "Job.Validate", std::move(request));
        return checked ? checked->warnings() + checked->error() : checked.error().message();
    };
    EXPECT_EQ(warnings(), "");
    job_.set_type("system");
    job_.mutable_task_groups(0)->mutable_update()->set_canary(101);
    EXPECT_NE(warnings().find("a percentage of the nodes"), std::string::npos) << warnings();
}

TEST_F(Canaries, WaitForAPromotion) {
    begin();
    const auto canary = update();
    EXPECT_TRUE(canary.deployment_status().canary());
    EXPECT_EQ(canary.name(), "web.g[0]");
    EXPECT_EQ(latest().status_description(), "Deployment is running but requires manual promotion");
    const auto early = promote();
    ASSERT_FALSE(early);
    EXPECT_EQ(early.error().message(), "Task group \"g\" has 0/1 healthy allocations");
    ASSERT_TRUE(client_.report_healthy({canary}));
    EXPECT_EQ(old_running(), 2u);

    const auto promoted = promote();
    ASSERT_TRUE(promoted) << promoted.error().message();
    EXPECT_FALSE(promoted->eval_id().empty());
    ASSERT_TRUE(client_.wait_until([&](const auto&) { return old_running() == 0; }));
    ASSERT_TRUE(client_.report_healthy(of_version(client_, 1)));
    EXPECT_TRUE(eventually([&] { return latest().status() == "successful"; })) << latest().DebugString();
    const auto late = promote();
    ASSERT_FALSE(late);
    EXPECT_EQ(late.error().message(), "can't promote terminal deployment");
}

TEST_F(Canaries, AreAutoPromotedWhenHealthy) {
    rules().set_auto_promote(true);
    begin();
    const auto canary = update();
    EXPECT_EQ(latest().status_description(), "Deployment is running pending automatic promotion");
    EXPECT_EQ(old_running(), 2u);
    ASSERT_TRUE(client_.report_healthy({canary}));
    ASSERT_TRUE(client_.wait_until([&](const auto&) { return old_running() == 0; }));
}

TEST_F(Canaries, AreSkippedByAnAutomaticRevert) {
    rules().set_auto_revert(true);
    rules().set_progress_deadline(0);
    JobRegisterRequest with_source;
    *with_source.mutable_job() = job_;
    with_source.mutable_submission()->set_source("the stable file");
    ask<JobRegisterResponse>(server_->port(), "Job.Register", with_source);
    begin();
    ASSERT_TRUE(client_.report_healthy({update()}));
    ASSERT_TRUE(promote());
    ASSERT_TRUE(client_.report_healthy(of_version(client_, 1), false));
    for (const size_t replaced : {1U, 2U}) {
        const auto reverted = of_version(client_, 2);
        EXPECT_EQ(reverted.size(), replaced);
        ASSERT_TRUE(client_.report_healthy(reverted));
    }
    EXPECT_EQ(latest().job_version(), 2U);
    EXPECT_EQ(latest().status(), "successful");

    JobSubmissionRequest source;
    source.set_job_id("web");
    source.set_version(2);
    EXPECT_EQ(ask<JobSubmissionResponse>(server_->port(), "Job.Submission", source).submission().source(),
              "the stable file");
}

// The job reverts once, and the previous version's allocations never stop.
TEST_F(Canaries, RevertTheJobOnceWhenTheyFail) {
    rules().set_auto_revert(true);
    rules().set_progress_deadline(0);
    begin();
    const auto canary = update();
    ASSERT_TRUE(client_.report_healthy({canary}, false));
    ASSERT_TRUE(eventually([&] { return get_job(*server_, "web").version() == 2; }))
        << latest().DebugString();
    EXPECT_TRUE(get_job(*server_, "web").task_groups(0).tasks(0).env().empty());
    ASSERT_TRUE(client_.wait_until([&](const auto& all) {
        for (const auto& alloc : all)
            if (alloc.id() == canary.id()) return alloc.desired_status() == "stop";
        return false;
    }));
    const auto back = of_version(client_, 2);
    EXPECT_EQ(old_running(), 2u);
    ASSERT_TRUE(client_.report_healthy({back.front()}, false));
    ASSERT_TRUE(eventually([&] { return latest().job_version() == 2 && latest().status() == "failed"; }));
    EXPECT_EQ(latest().status_description(),
              "Failed due to unhealthy allocations - not rolling back to stable job version 0 as current job "
              "has same "
              "specification");
    EXPECT_EQ(get_job(*server_, "web").version(), 2u);
}

TEST_F(Canaries, StopWhenAnOperatorFailsTheDeployment) {
    begin();
    const auto canary = update();
    const auto failed = decide("Rollouts.Fail", DeploymentFailRequest());
    ASSERT_TRUE(failed) << failed.error().message();
    EXPECT_FALSE(failed->has_reverted_job_version());
    EXPECT_EQ(latest().status_description(), "Deployment marked as failed");
    ASSERT_TRUE(client_.wait_until([&](const auto& all) {
        for (const auto& alloc : all)
            if (alloc.id() == canary.id()) return alloc.desired_status() == "stop";
        return false;
    }));
    EXPECT_EQ(old_running(), 2u);
    for (const bool on : {true, false})
        EXPECT_EQ(pause(on).error().message(),
                  on ? "can't pause terminal deployment" : "can't resume terminal deployment");
}

TEST_F(Canaries, AreNotPromotedWhileTheDeploymentIsPaused) {
    rules().set_auto_promote(true);
    begin();
    const auto canary = update();
    ASSERT_TRUE(pause(true));
    EXPECT_EQ(latest().status_description(), "Deployment is paused");
    ASSERT_TRUE(client_.report_healthy({canary}));
    ASSERT_TRUE(eventually([&] { return latest().task_groups().at("g").healthy_allocs() == 1; }));
    EXPECT_FALSE(latest().task_groups().at("g").promoted());
    ASSERT_TRUE(pause(false));
    EXPECT_TRUE(client_.wait_until([&](const auto&) { return old_running() == 0; }));
}

}  // namespace
}  // namespace drover::server
