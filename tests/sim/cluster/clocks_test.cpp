// SPDX-License-Identifier: Apache-2.0
// Tests wrong clocks and unreachable leaders on simulated servers, one fault at a time.
#include <deque>

#include "base/log.h"
#include "proto/cluster/health.pb.h"
#include "server-lite/runtime/skewed_runtime.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

// Runs the job "web" on a cluster with two nodes.
class ServerFaults : public ::testing::Test {
 protected:
    static constexpr int64_t kMonthNs = kHour * 24 * 30;

    void start(size_t servers) {
        log::set_level(log::Level::Off);
        servers_ = Servers::start(world_, testing::options(dir_.path), servers).value();
        site_.emplace(Environment{.runtime = node_clock_, .timers = *timers_, .cluster = *servers_});
        for (const char* name : {"a", "b"}) {
            auto node = simulated_node(world_, name, 4, 1000, 4096);
            add_simulated_driver(node, "mock");
            machines_.emplace_back(*site_, std::move(node)).power_on();
        }
        submit(testing::service_job("web", 1));
        world_.run_for(kMinute);
    }
    void submit(const model::Job& job) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = job;
        ASSERT_TRUE(servers_->call_sync<cluster::JobRegisterResponse>("Job.Register", request));
        world_.run_for(5 * kSecond);
    }
    void submit_periodic(const std::string& spec) {
        auto job = testing::batch_job("cron", 1);
        job.mutable_periodic()->add_specs(spec);
        submit(job);
    }
    void drain_node_of(const std::string& job, int64_t deadline) {
        cluster::NodeUpdateDrainRequest request;
        request.set_node_id(allocs(job).at(0)->alloc->node_id());
        request.mutable_drain_spec()->set_deadline(deadline);
        ASSERT_TRUE(servers_->call_sync<cluster::NodeUpdateResponse>("Node.UpdateDrain", request));
    }
    void fail_web() {
        const auto id = allocs().at(0)->alloc->id();
        for (auto& machine : machines_)
            if (machine.tasks().contains(id)) machine.fail(id);
        world_.run_for(5 * kSecond);
    }
    void restart_only_server() {
        servers_->kill(0);
        ASSERT_TRUE(servers_->revive(0));
    }
    void partition_nodes(bool partitioned) {
        for (auto& machine : machines_) machine.set_partitioned(partitioned);
    }

    size_t leader() const {
        size_t which = 0;
        while (which < servers_->size() && !servers_->leads(which)) ++which;
        return which;
    }
    std::vector<AllocPtr> allocs(const std::string& job = "web") const {
        return servers_->state()->job_allocs("default", job);
    }
    size_t launches() const { return servers_->state()->job_children("default", "cron").size(); }
    int nodes_down_after(int64_t time) {
        world_.run_for(time);
        int down = 0;
        for (const auto& machine : machines_)
            down += servers_->state()->node(machine.node().id())->status() == "down";
        return down;
    }
    std::string deployment_after(int64_t time) {
        world_.run_for(time);
        return servers_->state()->latest_deployment("default", "slow")->status();
    }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    SkewedRuntime node_clock_{world_};
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    std::unique_ptr<Servers> servers_;
    std::optional<Environment> site_;
    std::deque<Machine> machines_;
};

TEST_F(ServerFaults, ALeaderWithTheOutlyingClockStepsDown) {
    start(3);
    submit_periodic("* * * * * * *");
    for (const int64_t offset : {2 * kHour, -2 * kHour}) {
        const size_t wrong = leader();
        servers_->set_clock(wrong, offset);
        world_.run_for(3 * kSecond);
        EXPECT_LE(servers_->state()->periodic_launches.get(job_key("default", "cron"))->at(),
                  world_.unix_now());
        world_.run_for(30 * kSecond);
        ASSERT_TRUE(servers_->state());
        EXPECT_NE(leader(), wrong);
        servers_->set_clock(wrong, 0);
        world_.run_for(5 * kSecond);
    }
    EXPECT_EQ(allocs().size(), 1u);
}

TEST_F(ServerFaults, ALeaderThatCannotBeCalledStepsDown) {
    start(3);
    const size_t wrong = leader();
    servers_->set_refusing(wrong, true);
    EXPECT_EQ(nodes_down_after(10 * kMinute), 0);
    EXPECT_NE(leader(), wrong);
    EXPECT_EQ(allocs().size(), 1u);
}

TEST_F(ServerFaults, AFaultyFollowerCausesNoElection) {
    start(3);
    const auto term = servers_->standings().at(0).term;
    servers_->set_clock((leader() + 1) % 3, kMonthNs);
    world_.run_for(kMinute);
    servers_->kill((leader() + 2) % 3);
    machines_[0].power_off();
    EXPECT_EQ(nodes_down_after(kMinute), 1);
    EXPECT_EQ(servers_->standings().at(0).term, term);
}

TEST_F(ServerFaults, NodesThatAllFallSilentGetMoreTimeOnce) {
    start(1);
    partition_nodes(true);
    EXPECT_EQ(nodes_down_after(3 * kMinute), 0);
    machines_[0].set_partitioned(false);
    EXPECT_EQ(nodes_down_after(kMinute), 0) << "the first node to return must not doom the others";
    partition_nodes(false);
    EXPECT_EQ(nodes_down_after(10 * kMinute), 0);
    partition_nodes(true);
    EXPECT_EQ(nodes_down_after(6 * kMinute), 2);
}

TEST_F(ServerFaults, SilentNodesAreReportedWhileTheyHaveMoreTime) {
    const auto problems_after = [&](int64_t time, std::string_view kind) {
        world_.run_for(time);
        const auto response =
            servers_->call_sync<cluster::ProblemsResponse>("ClusterHealth.Problems", cluster::ListRequest());
        return std::ranges::count(response.value().list().problems(), kind, &cluster::Problem::kind);
    };
    start(1);
    EXPECT_EQ(problems_after(0, "node-silent"), 0);
    partition_nodes(true);
    EXPECT_EQ(problems_after(kMinute, "node-silent"), 2);
    partition_nodes(false);
    EXPECT_EQ(problems_after(kMinute, "node-silent"), 0);

    machines_[0].power_off();
    restart_only_server();
    EXPECT_EQ(problems_after(10 * kSecond, "node-silent"), 0);
    EXPECT_EQ(problems_after(kMinute, "node-silent"), 1);
    EXPECT_EQ(problems_after(5 * kMinute, "node-down"), 1);
    EXPECT_EQ(problems_after(0, "node-silent"), 0);
}

TEST_F(ServerFaults, ADeadNodeGoesDownPromptlyEvenIfItIsTheLast) {
    start(1);
    machines_[0].power_off();
    EXPECT_EQ(nodes_down_after(45 * kSecond), 1);
    machines_[1].power_off();
    EXPECT_EQ(nodes_down_after(45 * kSecond), 2);
}

TEST_F(ServerFaults, AClockThatKeepsSteppingDoesNotHideADeadNode) {
    start(1);
    machines_[0].power_off();
    for (int minute = 1; minute < 65; ++minute) {
        servers_->set_clock(0, minute % 2 * kMinute);
        world_.run_for(kMinute);
    }
    EXPECT_EQ(nodes_down_after(0), 1);
}

TEST_F(ServerFaults, PeriodicJobsContinueAfterALaunchInTheFuture) {
    start(1);
    submit_periodic("* * * * *");
    servers_->set_clock(0, 5 * kHour);
    world_.run_for(2 * kMinute);
    servers_->set_clock(0, 0);
    const size_t before = launches();
    world_.run_for(5 * kMinute);
    EXPECT_GE(launches(), before + 4);
    EXPECT_LE(launches(), before + 5);
}

TEST_F(ServerFaults, AStepBackDoesNotRepeatTheLastLaunch) {
    start(1);
    submit_periodic("@hourly");
    ASSERT_TRUE(world_.run_until([&] { return launches() == 1; }, kHour));
    servers_->set_clock(0, -10 * kMinute);
    world_.run_for(30 * kMinute);
    EXPECT_EQ(launches(), 1u);
}

TEST_F(ServerFaults, TheNextLeaderCorrectsUsage) {
    start(3);
    const auto settled_at = [&] {
        return servers_->state()->usage_accounts.get(job_key("default", ""))->settled_at() * kSecond;
    };
    servers_->set_clock(leader(), 144 * kMonthNs);
    submit(testing::service_job("more", 1));
    world_.run_for(30 * kSecond);
    ASSERT_GT(settled_at(), world_.unix_now());
    world_.run_for(2 * kMinute);
    EXPECT_LE(settled_at(), world_.unix_now());
}

TEST_F(ServerFaults, GarbageCollectionWaitsAnHourAfterAStep) {
    start(1);
    submit(testing::batch_job("once", 1));
    world_.run_for(15 * kMinute);
    servers_->set_clock(0, kMonthNs);
    world_.run_for(55 * kMinute);
    EXPECT_EQ(allocs("once").size(), 1u);
    world_.run_for(15 * kMinute);
    EXPECT_EQ(allocs("once").size(), 0u);
}

TEST_F(ServerFaults, ADrainKeepsItsDeadlineAcrossSteps) {
    start(1);
    site_->batch_time = 10 * kHour;
    submit(testing::batch_job("long", 1));
    servers_->set_clock(0, kMonthNs);
    drain_node_of("long", 20 * kMinute);
    servers_->set_clock(0, 0);
    world_.run_for(15 * kMinute);
    EXPECT_EQ(allocs("long").size(), 1u);
    servers_->set_clock(0, 2 * kMonthNs);
    world_.run_for(15 * kMinute);
    EXPECT_EQ(allocs("long").size(), 1u);
    servers_->set_clock(0, 0);
    world_.run_for(21 * kMinute);
    EXPECT_EQ(allocs("long").size(), 2u);
}

TEST_F(ServerFaults, ADeploymentKeepsItsDeadlineAcrossSteps) {
    start(1);
    site_->start_time = 10 * kHour;
    servers_->set_clock(0, kMonthNs);
    submit(testing::service_job("slow", 1));
    EXPECT_EQ(deployment_after(8 * kMinute), "running");
    servers_->set_clock(0, 2 * kMonthNs);
    EXPECT_EQ(deployment_after(8 * kMinute), "running");
    servers_->set_clock(0, 0);
    EXPECT_EQ(deployment_after(11 * kMinute), "failed");
}

TEST_F(ServerFaults, ANodeWithAFastClockDoesNotDelayRescheduling) {
    start(1);
    node_clock_.set_offset(kMonthNs);
    fail_web();
    EXPECT_EQ(allocs().size(), 1u);
    world_.run_for(kMinute);
    EXPECT_EQ(allocs().size(), 2u);
}

TEST_F(ServerFaults, ADelayedEvaluationFromTheFutureWaitsOnlyForItsDelay) {
    start(1);
    node_clock_.set_offset(kMonthNs);
    servers_->set_clock(0, kMonthNs);
    fail_web();
    ASSERT_EQ(allocs().size(), 1u);
    servers_->set_clock(0, 0);
    restart_only_server();
    world_.run_for(2 * kMinute);
    EXPECT_EQ(allocs().size(), 2u);
}

}  // namespace
}  // namespace drover::server::sim
