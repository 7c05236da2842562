// SPDX-License-Identifier: Apache-2.0
// What becomes of whole jobs when one of two nodes is broken.
#include "proto/cluster/queue.pb.h"
#include "proto/cluster/runs.pb.h"
#include "tests/sim/generated/played_scenario.h"

namespace drover::server::sim::generated {

namespace {

// Four trials of 450 MB fit on a node.
class FaultyNode : public PlayedScenario {
 protected:
    void occupy_first_node(int seconds) {
        play(fmt::format("run job=busy placement=pinned memory=1900 runs={}\nwait s=2", seconds));
    }

    int64_t count(const std::string& status) {
        cluster::RunGetRequest request;
        request.set_job_id("a");
        const auto run =
            cluster_->servers->call_sync<cluster::RunGetResponse>("Runs.Get", request).value().run();
        return run.counts().contains(status) ? run.counts().at(status) : 0;
    }
    int64_t attempts_on(const std::string& node) const {
        return std::ranges::count_if(cluster_->ledger.attempts, [&](const auto& entry) {
            return entry.second.job_id == "a" && entry.second.node == node;
        });
    }
    std::string queue_reason() {
        const auto queue =
            cluster_->servers->call_sync<cluster::QueueResponse>("Queue.List", cluster::QueueRequest());
        for (const auto& job : queue.value().queue().jobs())
            if (job.job_id() == "a")
                return job.reason() + ": " + job.description() +
                       (job.expected_start() ? ", with a start" : "");
        return "";
    }
};

TEST_F(FaultyNode, ARunWithoutRetriesSurvivesTheRebootThatRepairsADisk) {
    play("cluster\nrun job=a runs=90\nwait s=10\nbreak-disk node=0\nwait s=5");
    play("shut-down node=0\nwait s=3\nboot node=0\nwait s=100");
    EXPECT_EQ(count("succeeded"), 1);
}

TEST_F(FaultyNode, ASweepWithOneRetryLosesNoTrial) {
    play("cluster nodes=2\nbreak-node node=1");
    occupy_first_node(60);
    play("run job=a count=20 memory=450 runs=400 reschedules=1 no-requeue\nwait s=30");
    EXPECT_TRUE(queue_reason().starts_with("failed-node: it failed on node \"n1\"")) << queue_reason();
    EXPECT_NE(problems().find("node-avoided: The job has failed on node \"n1\""), std::string::npos);
    play("run job=other memory=1900 runs=4\nwait s=15");
    EXPECT_EQ(cluster_->state()->job("default", "other")->status(), model::kJobStatusDead);
    play("wait s=2200");
    EXPECT_EQ(count("succeeded"), 20);
    EXPECT_LE(attempts_on("n1"), 8);
}

TEST_F(FaultyNode, AJobThatAvoidsANodeHasNoExpectedStart) {
    play("cluster nodes=2\nbreak-node node=1");
    play("run job=busy placement=pinned memory=1900 runs=3000 limit=3600\nwait s=2");
    play("run job=a memory=450 reschedules=1 limit=60\nwait s=30");
    EXPECT_TRUE(queue_reason().starts_with("failed-node")) << queue_reason();
    EXPECT_FALSE(queue_reason().ends_with("with a start")) << queue_reason();
}

TEST_F(FaultyNode, IndexesThatFailTogetherCountAsOneTrial) {
    play("cluster nodes=2\nbreak-node node=1");
    occupy_first_node(3000);
    play("run job=a count=20 memory=450\nwait s=25");
    EXPECT_EQ(attempts_on("n1"), 4);
    play("wait s=60");
    EXPECT_EQ(attempts_on("n1"), 5);
}

TEST_F(FaultyNode, AJobThatFailsEverywhereEndsPromptly) {
    play("cluster nodes=2\nbreak-node node=0\nbreak-node node=1");
    play("run job=a count=20 memory=450 reschedules=2\nwait s=90");
    EXPECT_EQ(count("failed"), 20);
}

TEST_F(FaultyNode, ARetryReturnsToItsNodeAfterTenMinutesEvenUnderANewLeader) {
    play("cluster nodes=2 servers=3\nbreak-node node=1");
    occupy_first_node(3000);
    play("run job=a memory=450 reschedules=1\nwait s=400\nkill-leader\nwait s=190");
    EXPECT_EQ(attempts_on("n1"), 1);
    play("wait s=40");
    EXPECT_EQ(attempts_on("n1"), 2);
}

TEST_F(FaultyNode, AGangIsRetriedOnAnotherNode) {
    play("cluster nodes=2\nbreak-node node=1");
    occupy_first_node(200);
    play("run job=a count=2 memory=450 gang=together reschedules=1\nwait s=150");
    EXPECT_TRUE(queue_reason().starts_with("failed-node")) << queue_reason();
    play("wait s=120");
    EXPECT_EQ(count("succeeded"), 2);
}

TEST_F(FaultyNode, ASysbatchRunThatStartsOnAFurtherNodeCountsALateSuccess) {
    play("cluster nodes=2\ncordon node=1\nrun job=a type=sysbatch\nwait s=20\npartition node=0\nwait s=50");
    play("reconnect node=0\nundrain node=1\nwait s=10\nevaluate job=a\nwait s=40");
    EXPECT_EQ(cluster_->ledger.attempts.size(), 2);
    EXPECT_EQ(cluster_->state()->summary("default", "a")->outcome(), "succeeded");
}

TEST_F(FaultyNode, ARunThatAwaitsItsRetryIsQueuedAndHasNotFailed) {
    play("cluster\nbreak-node node=0\nrun job=a reschedules=1\nwait s=8");
    EXPECT_TRUE(queue_reason().starts_with("delay: it runs again at ")) << queue_reason();
    EXPECT_EQ(problems().find("job-failed"), std::string::npos) << problems();
    play("wait s=20");
    EXPECT_EQ(queue_reason(), "");
    EXPECT_NE(problems().find("job-failed"), std::string::npos) << problems();
}

TEST_F(FaultyNode, AFailedSetupIsExcusedFiveTimesWithAGrowingDelay) {
    play("cluster\nbreak-setup node=0\nrun job=a no-requeue\nwait s=100\ngc");
    EXPECT_EQ(attempts_on("n0"), 4);
    play("wait s=200");
    EXPECT_EQ(attempts_on("n0"), 6);
    EXPECT_EQ(count("failed"), 1);
}

TEST_F(FaultyNode, ABrokenDiskReportsExitsAndTakesNoWork) {
    play(
        "cluster\nrun job=first runs=20 no-requeue\nwait s=5\nbreak-disk node=0\nrun job=a no-requeue\nwait "
        "s=60");
    EXPECT_EQ(cluster_->state()->summary("default", "first")->outcome(), "succeeded");
    EXPECT_NE(problems().find("state-unwritable"), std::string::npos) << problems();
    EXPECT_NE(queue_reason().find("node n0 cannot write its state"), std::string::npos) << queue_reason();
    play("power-off node=0\nboot node=0\nwait s=100");  // the ledger checks that `first` does not run again
    EXPECT_EQ(count("succeeded"), 1);
    EXPECT_EQ(cluster_->state()->job_allocs("default", "first").at(0)->brief.end_cause, model::END_SUCCEEDED);
}

TEST_F(FaultyNode, ARunThatWaitsForItsNodeReturnsToTheQueueAtNoCost) {
    play("cluster\nrun job=a volume no-requeue\nhang-volume node=0\nwait s=290");
    EXPECT_EQ(cluster_->state()->usage_of(cluster_->clients[0].node().id()).allocs, 1);
    play("wait s=20");
    EXPECT_EQ(cluster_->state()->usage_of(cluster_->clients[0].node().id()).allocs, 0);
    play("repair-volume node=0\nwait s=100");
    EXPECT_EQ(count("succeeded"), 1);
}

TEST_F(FaultyNode, OnlyServicesAndSystemJobsLeaveALostAddress) {
    for (const std::string type : {"service", "system", "batch"}) {
        play(fmt::format("cluster\nrun job=a type={} port {}\nwait s=30\nchange-address node=0\nwait s=30",
                         type, type == "batch" ? "runs=100" : ""));
        play("run job=b port runs=100\nwait s=10");
        EXPECT_TRUE(cluster_->state()->job_allocs("default", "b").empty()) << type;
        std::set<std::string> addresses;
        for (const auto& record : cluster_->state()->job_allocs("default", "a"))
            if (!record->brief.terminal()) addresses.merge(model::port_addresses(*record->alloc));
        EXPECT_EQ(addresses, std::set<std::string>{type == "batch" ? "192.0.2.1" : "192.0.2.2"}) << type;
        EXPECT_EQ(cluster_->ledger.violation(), "");
    }
}

TEST_F(FaultyNode, AFailedCheckExcusesOnlyWorkThatMayBeRepeated) {
    play("cluster nodes=2\nbreak-node node=1 checked");
    occupy_first_node(60);
    play("run job=a count=2 memory=450 requeue\nrun job=once memory=450 no-requeue\nwait s=150");
    EXPECT_EQ(count("succeeded"), 2);
    EXPECT_EQ(cluster_->state()->summary("default", "once")->outcome(), "failed");
}

TEST_F(FaultyNode, WorkThatIsPreemptedBeforeItsStartRunsLaterWithoutRequeue) {
    for (const char* kind : {"count=1", "count=2 gang=together"}) {
        play("cluster preemption");
        play(
            fmt::format("kill-agent node=0\nrun job=a {} memory=900 no-requeue priority=20\nwait s=1", kind));
        play("run job=urgent memory=1900 priority=80 runs=10\nwait s=1\nboot node=0\nwait s=90");
        EXPECT_EQ(count("preempted"), 0) << kind;
        EXPECT_EQ(attempts_on("n0"), 2 * count("succeeded")) << kind;
        EXPECT_EQ(cluster_->ledger.violation(), "");
    }
}

}  // namespace

}  // namespace drover::server::sim::generated
