// SPDX-License-Identifier: Apache-2.0
// Tests the scheduler workers of followers on three simulated servers, one fault at a time.
#include "base/log.h"
#include "model/feature_level.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/cluster/scheduling.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

class FollowerWorkers : public ::testing::Test {
 protected:
    FollowerWorkers() {
        log::set_level(log::Level::Off);
        while (!servers_->leads(leader_)) ++leader_;
        follower_ = (leader_ + 1) % 3;
        servers_->set_workers((leader_ + 2) % 3, 0);
        servers_->on_worker_rpc = [this](size_t, const google::protobuf::Message& request) {
            const auto* submit = dynamic_cast<const cluster::SubmitPlanRequest*>(&request);
            if (submit) submitted_.push_back(*submit);
            return submit ? submit_delay_ : other_delay_;
        };
        auto node = simulated_node(world_, "n", 4, 1000, 4096);
        add_simulated_driver(node, "mock");
        machine_.emplace(site_, std::move(node)).power_on();
        world_.run_for(kMinute);
    }

    static ServerOptions small_plans(ServerOptions options) {
        options.plan_placements_max = 4;
        return options;
    }
    void run_job(const std::string& id, int64_t count = 2, const std::string& type = "service",
                 int64_t priority = 50) {
        cluster::JobRegisterRequest request;
        auto& job = *request.mutable_job() = testing::job(id, type, count);
        job.set_priority(priority);
        auto& resources = *job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources();
        resources.set_cpu(100);
        resources.set_memory_mb(400);  // ten fit on the node
        ASSERT_TRUE(servers_->call_sync<cluster::JobRegisterResponse>("Job.Register", request));
    }
    size_t allocs() const { return servers_->state() ? servers_->state()->allocs.size() : 0; }
    size_t allocs_after(int64_t time) {
        world_.run_for(time);
        return allocs();
    }
    size_t placements_submitted() const {
        size_t count = 0;
        for (const auto& one : submitted_)
            count += static_cast<size_t>(one.outcome().plan().placements_size());
        return count;
    }
    // Has the follower compute a plan that takes ten seconds to arrive. The leader's workers are idle.
    void begin_slow_plan() {
        servers_->set_workers(leader_, 0);
        submit_delay_ = 10 * kSecond;
        run_job("web");
        ASSERT_TRUE(world_.run_until([&] { return placements_submitted() == 2; }, kSecond));
        submit_delay_ = 0;
        servers_->set_workers(leader_, 2);
    }
    bool first_plan_was_applied() const {
        return servers_->state()->alloc(submitted_.at(0).outcome().plan().placements(0).id()) != nullptr;
    }
    // Checks when the new plan was proposed. A lost Raft message can delay its commit by seconds.
    void expect_prompt_replanning() {
        const int64_t fault = world_.unix_now();
        ASSERT_EQ(allocs_after(kMinute), 2u);
        EXPECT_FALSE(first_plan_was_applied());
        for (const auto& alloc : servers_->state()->job_allocs("default", "web"))
            EXPECT_LT(alloc->brief.create_time - fault, 2 * kSecond);
    }
    // Has two workers of the follower plan `count` allocations each on the same state.
    void plan_concurrently(int64_t count) {
        servers_->set_workers(leader_, 0);
        submit_delay_ = kSecond;
        run_job("a", count);
        run_job("b", count);
    }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    std::vector<cluster::SubmitPlanRequest> submitted_;
    int64_t submit_delay_ = 0, other_delay_ = 0;
    const std::unique_ptr<Servers> servers_ =
        Servers::start(world_, small_plans(testing::options(dir_.path)), 3).value();
    const Environment site_{.runtime = world_, .timers = *timers_, .cluster = *servers_};
    std::optional<Machine> machine_;
    size_t leader_ = 0, follower_ = 0;
};

TEST_F(FollowerWorkers, GetNothingWhileTheLeaderHasAnIdleWorker) {
    for (size_t i = 1; i <= 5; ++i) {
        run_job(fmt::format("job-{}", i), 1);
        EXPECT_EQ(allocs_after(kMinute), i);
    }
    EXPECT_TRUE(submitted_.empty());
}

TEST_F(FollowerWorkers, TakeOverWhileTheLeadersWorkersAreBusy) {
    servers_->set_workers(leader_, 1);
    for (const auto* id : {"a", "b", "c", "d"}) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = testing::job(id, "service", 1);
        ports::call<cluster::JobRegisterResponse>(*servers_, "Job.Register", request, [](auto) {});
    }
    EXPECT_EQ(allocs_after(5 * kSecond), 4u);
    EXPECT_GT(placements_submitted(), 0u);
    EXPECT_LT(placements_submitted(), 4u);
}

TEST_F(FollowerWorkers, ScheduleOnlyTheirEnabledTypes) {
    servers_->set_workers(leader_, 2, {"service"});
    servers_->set_workers(follower_, 2, {"batch"});
    run_job("logs", 1, "system");
    run_job("web", 1);
    run_job("train", 7, "batch");  // needs two plans
    EXPECT_EQ(allocs_after(kSecond), 8u);
    EXPECT_EQ(placements_submitted(), 7u);
    servers_->set_workers(follower_, 1, {"system"});
    EXPECT_EQ(allocs_after(kSecond), 9u);
}

TEST_F(FollowerWorkers, FollowTheLeadersQueueOrder) {
    servers_->set_workers(leader_, 0);
    servers_->set_workers(follower_, 0);
    run_job("old", 1);
    run_job("new", 1);
    run_job("urgent", 1, "service", 90);
    EXPECT_EQ(allocs_after(kMinute), 0u);
    servers_->set_workers(follower_, 1);
    EXPECT_EQ(allocs_after(kSecond), 3u);
    std::vector<std::string> order;
    for (const auto& one : submitted_) order.push_back(one.outcome().plan().job_id());
    EXPECT_EQ(order, (std::vector<std::string>{"urgent", "old", "new"}));
}

TEST_F(FollowerWorkers, CannotOverfillANode) {
    run_job("base", 5);
    ASSERT_EQ(allocs_after(kMinute), 5u);
    plan_concurrently(4);
    EXPECT_EQ(allocs_after(kMinute), 10u);
    EXPECT_EQ(placements_submitted(), 4u + 4 + 1);  // the second plan was rejected and made again
}

TEST_F(FollowerWorkers, CannotExceedAQuota) {
    cluster::PutQuotaRequest quota;
    quota.mutable_quota()->set_name("small");
    auto& limit = *quota.mutable_quota()->add_limits();
    limit.set_region("global");
    limit.mutable_region_limit()->set_allocations(3);
    ASSERT_TRUE(servers_->call_sync<cluster::WriteMeta>("Quotas.Put", quota));
    cluster::PutNamespaceRequest ns;
    ns.mutable_namespace_()->set_name("default");
    ns.mutable_namespace_()->set_quota("small");
    ASSERT_TRUE(servers_->call_sync<cluster::WriteMeta>("Namespaces.Put", ns));
    plan_concurrently(2);
    EXPECT_EQ(allocs_after(kMinute), 3u);
    EXPECT_EQ(placements_submitted(), 2u + 2 + 1);
}

TEST_F(FollowerWorkers, KeepTheirLeaseDuringASlowPlanWhichAppliesOnce) {
    begin_slow_plan();
    EXPECT_EQ(allocs_after(9 * kSecond), 0u);
    EXPECT_EQ(allocs_after(2 * kSecond), 2u);
    EXPECT_TRUE(first_plan_was_applied());
    EXPECT_FALSE(servers_->call_sync<cluster::Assignment>("Scheduling.Submit", submitted_.at(0)));
}

TEST_F(FollowerWorkers, DeathInMidPlanDelaysTheEvaluationBriefly) {
    begin_slow_plan();
    servers_->kill(follower_);
    expect_prompt_replanning();
}

TEST_F(FollowerWorkers, PlanIsRefusedAfterItsLeaseExpired) {
    begin_slow_plan();
    other_delay_ = 5 * kSecond;  // renewals arrive too late
    expect_prompt_replanning();
}

TEST_F(FollowerWorkers, LeaderDeathInMidPlanPlacesNothingTwice) {
    begin_slow_plan();
    servers_->kill(leader_);
    ASSERT_EQ(allocs_after(2 * kMinute), 2u);
    EXPECT_FALSE(first_plan_was_applied());
}

TEST_F(FollowerWorkers, LaggingFollowerReturnsTheEvaluationAndResumesLater) {
    servers_->set_workers(leader_, 0);
    servers_->set_disk(follower_, Servers::Disk::Hanging);
    run_job("web");
    ASSERT_TRUE(world_.run_until([&] { return !submitted_.empty(); }, kSecond));
    EXPECT_EQ(submitted_[0].outcome().outcome_case(), cluster::PlanOutcome::OUTCOME_NOT_SET);
    EXPECT_EQ(allocs_after(10 * kSecond), 0u);
    EXPECT_LE(submitted_.size(), 2u);  // only a Dequeue call that was already open gets it again
    servers_->set_disk(follower_, Servers::Disk::Healthy);
    EXPECT_EQ(allocs_after(5 * kSecond), 2u);
    EXPECT_EQ(placements_submitted(), 2u);
}

TEST_F(FollowerWorkers, OfAnotherFeatureLevelAreRefused) {
    for (const uint32_t level : {model::kFeatureLevel - 1, model::kFeatureLevel, model::kFeatureLevel + 1}) {
        cluster::DequeueRequest request;
        request.set_feature_level(level);
        EXPECT_EQ(servers_->call_sync<cluster::Assignment>("Scheduling.Dequeue", request).has_value(),
                  level == model::kFeatureLevel);
    }
}

}  // namespace
}  // namespace drover::server::sim
