// SPDX-License-Identifier: Apache-2.0
// What becomes of services and system jobs through updates, drains and failures.
#include "jobspec/job.h"
#include "proto/cluster/volumes.pb.h"
#include "tests/sim/generated/played_scenario.h"

namespace drover::server::sim::generated {

namespace {

using ::testing::IsSubstring;

class Services : public PlayedScenario {
 protected:
    int64_t count_attempts(const std::function<bool(const Attempt&)>& matches) const {
        return std::ranges::count_if(cluster_->ledger.attempts,
                                     [&](const auto& entry) { return matches(entry.second); });
    }
    int64_t serving() const {
        return count_attempts([](const Attempt& one) { return one.runs("main") && !one.fails_check(); });
    }
    int64_t restarted() const {
        return count_attempts([](const Attempt& one) { return one.processes.size() > 1; });
    }
    int64_t fewest_serving_within(int seconds) {
        int64_t fewest = serving();
        for (int step = 0; step < 2 * seconds; ++step) {
            cluster_->world.run_for(kSecond / 2);
            cluster_->observer.observe();
            fewest = std::min(fewest, serving());
        }
        return fewest;
    }
    JobPtr job() const { return cluster_->state()->job("default", "a"); }
    std::string deployment() const { return cluster_->state()->latest_deployment("default", "a")->status(); }

    static model::Job parse(const std::string& settings) {
        jobspec::JobSource source;
        source.text = job_file(parse_scenario("run job=a type=service " + settings)[0]);
        model::Job parsed;
        EXPECT_FALSE(jobspec::parse_job(source, parsed).has_errors());
        return parsed;
    }
    std::string plan_warnings(model::Job planned) {
        cluster::JobPlanRequest request;
        *request.mutable_job() = std::move(planned);
        return cluster_->servers->call_sync<cluster::JobPlanResponse>("Job.Plan", request).value().warnings();
    }
};

TEST_F(Services, ARestartWaitsForChecksThatAreNotInTheCatalog) {
    play("cluster\nrun job=a type=service count=3 parallel=1 warms-up=9\nwait s=30\nchange-template job=a");
    EXPECT_EQ(fewest_serving_within(70), 2);
    EXPECT_EQ(restarted(), 3);
}

TEST_F(Services, HealthReportsChecksThatAreNotInTheCatalog) {
    play(
        "cluster\nrun job=a type=service count=2 parallel=1 warms-up=2\nwait s=30\nbreak-check job=a\nwait "
        "s=2");
    EXPECT_EQ(problems(), "check-failing: no response\n");
}

TEST_F(Services, AFailingCheckStandsThroughARestartOfTheAgent) {
    play("cluster\nrun job=a type=service parallel=1 warms-up=2\nwait s=30\nbreak-check job=a\nwait s=2");
    auto& client = cluster_->clients.front();
    auto& attempt = client.runners.begin()->second->attempt;
    attempt.check_failed_at = 0;  // the check gives no result any more
    play("kill-agent node=0\nboot node=0\nwait s=10");
    EXPECT_PRED_FORMAT2(IsSubstring, "check-failing: no response", problems());
    play("restart-alloc job=a\nwait s=10");
    EXPECT_EQ(problems(), "");
}

TEST_F(Services, NewDataRestartsOneFailingReplicaUntilThatIsHealthy) {
    play("cluster\nrun job=a type=service count=3 parallel=1 warms-up=9\nwait s=30");
    play("break-check job=a pick=0\nbreak-check job=a pick=1\nbreak-check job=a pick=2\nwait s=5");
    play("change-template job=a\nwait s=8");
    EXPECT_EQ(restarted(), 1);
    play("wait s=14");
    EXPECT_EQ(restarted(), 3);
}

TEST_F(Services, AReplicaThatFailsAloneDoesNotKeepNewDataFromTheOthers) {
    play(
        "cluster\nrun job=a type=service count=3 parallel=1 warms-up=9\nwait s=30\nbreak-check job=a\nwait "
        "s=5");
    auto& client = cluster_->clients.front();
    for (const bool failing : {true, false}) {
        for (const auto& [id, runner] : client.runners)
            if (runner->attempt.check_broken == failing)
                client.request_restart(id, cluster_->world.unix_now());
        play("wait s=3");
    }
    EXPECT_EQ(restarted(), 2);
}

TEST_F(Services, AnUpdateSucceedsWhileANodeIsInMaintenance) {
    play("cluster nodes=3\nrun job=a type=service count=3 parallel=1 port\nwait s=30");
    play("drain node=0 deadline=300\nwait s=20\nedit job=a tasks");
    EXPECT_EQ(fewest_serving_within(40), 1);
    EXPECT_EQ(deployment(), "successful");
    play("undrain node=0\nwait s=10");
    EXPECT_EQ(serving(), 3);
}

TEST_F(Services, ARollbackSucceedsWhileANodeIsInMaintenance) {
    play(
        "cluster nodes=3\nrun job=a type=service count=3 parallel=1 placement=distinct auto-revert\nwait "
        "s=30");
    play("drain node=0 deadline=300\nwait s=20\nedit job=a tasks broken\nwait s=240");
    EXPECT_EQ(job()->version(), 2);
    EXPECT_EQ(deployment(), "successful");
    EXPECT_EQ(serving(), 2);
}

TEST_F(Services, AWaitForADrainedNodeIsReportedAtOnce) {
    play("cluster nodes=2\nrun job=a type=service count=2 parallel=1 port\nwait s=30");
    play("drain node=0 deadline=300\nwait s=20\nedit job=a tasks\nwait s=2");
    EXPECT_PRED_FORMAT2(IsSubstring, "until drained node \"n0\" is eligible again", problems());
}

TEST_F(Services, AnUpdateReplacesAllTogetherOnlyIfTheSubmittedCountSaysSo) {
    play("cluster\nrun job=a type=service count=2 parallel=2\nwait s=30\nedit job=a tasks");
    EXPECT_EQ(fewest_serving_within(20), 0);
    play("edit job=a count=3 tasks\nwait s=30\nscale job=a count=2\nwait s=10\nedit job=a count=3 tasks");
    play("wait s=30\nrevert job=a");
    EXPECT_EQ(fewest_serving_within(30), 1);
}

TEST_F(Services, ADrainStartsTheReplacementFirstIfTheGroupHasCanaries) {
    play("cluster nodes=2\ncordon node=1\nrun job=a type=service parallel=1 canary=1 warms-up=9\nwait s=30");
    play("undrain node=1\ndrain node=0 deadline=300");
    EXPECT_EQ(fewest_serving_within(40), 1);
    EXPECT_EQ(count_attempts([](const Attempt& one) { return one.runs(); }), 1);
    EXPECT_FALSE(cluster_->state()->node(cluster_->clients.front().node().id())->has_drain_strategy());
}

TEST_F(Services, ADrainStopsFirstIfTheQuotaAllowsNoExtraReplica) {
    play("cluster nodes=2 quota=3000\ncordon node=1\nrun job=a type=service parallel=1 canary=1 memory=1600");
    play("wait s=30\nundrain node=1\ndrain node=0 deadline=300\nwait s=20");
    EXPECT_EQ(count_attempts([](const Attempt& one) { return one.runs() && one.node == "n1"; }), 1);
}

TEST_F(Services, AnUpdateThatLeavesNothingServingRevertsAtItsFirstFailure) {
    play(
        "cluster\nrun job=a type=service parallel=1 auto-revert\nwait s=30\nedit job=a tasks broken\nwait "
        "s=15");
    EXPECT_EQ(job()->version(), 2);
    EXPECT_EQ(serving(), 1);
}

TEST_F(Services, AnUpdateInPlaceThatLeavesNothingServingRevertsBeforeItsProgressDeadline) {
    play("cluster\nrun job=a type=service parallel=1 warms-up=2 auto-revert\nwait s=30");
    play("edit job=a priority=60\nwait s=1\nbreak-check job=a\nwait s=80");
    EXPECT_EQ(job()->version(), 2);
}

TEST_F(Services, ScalingDuringABrokenUpdateAddsTheGoodVersion) {
    play("cluster\nrun job=a type=service count=2 parallel=1\nwait s=30\nedit job=a tasks broken\nwait s=10");
    play("scale job=a count=4\nwait s=20");
    EXPECT_GE(fewest_serving_within(100), 3);
}

TEST_F(Services, ScalingDownWaitsUntilAnUpdateHasBeenHealthy) {
    play("cluster\nrun job=a type=service count=2 parallel=1\nwait s=30\nedit job=a tasks broken\nwait s=10");
    EXPECT_FALSE(user_->perform(parse_scenario("scale job=a count=1")[0]));
    play("fail-deployment job=a\nscale job=a count=1");
    EXPECT_EQ(fewest_serving_within(60), 1);
}

TEST_F(Services, ARollbackKeepsTheCountThatWasSetDuringTheUpdate) {
    play("cluster\nrun job=a type=service count=2 parallel=1 auto-revert\nwait s=30");
    play("edit job=a tasks broken\nwait s=10\nscale job=a count=4\nwait s=240");
    EXPECT_EQ(deployment(), "successful");
    EXPECT_EQ(serving(), 4);
}

TEST_F(Services, AReplicaKeepsItsNodeAlthoughADrainedOneWaitsForIt) {
    play("cluster nodes=3\nrun job=a type=service count=3 parallel=1 placement=distinct\nwait s=30");
    play("drain node=0 deadline=300\nwait s=20\nstop-alloc job=a\nwait s=10");
    EXPECT_EQ(count_attempts([this](const Attempt& one) {
                  return one.runs() && !one.previous.empty() &&
                         cluster_->ledger.attempts.at(one.previous).stopped_by_hand;
              }),
              1);
}

TEST_F(Services, ADrainNamesAReplacementThatIsNotHealthy) {
    play("cluster nodes=2\ncordon node=1\nrun job=a type=service parallel=1 canary=1\nwait s=30");
    play("undrain node=1\ndrain node=0 deadline=300\nwait s=2\ncrash-task job=a pick=1\nwait s=32");
    play("crash-task job=a pick=1\nwait s=35");
    EXPECT_PRED_FORMAT2(IsSubstring, "because its replacement is not healthy", problems());
}

TEST_F(Services, AnotherNodeDoesNotEndTheDelayOfASystemAllocation) {
    play("cluster nodes=2\ncordon node=1\nrun job=a type=system\nwait s=30\ncrash-task job=a\nwait s=5");
    play("undrain node=1\nwait s=5");
    EXPECT_EQ(serving(), 1);
    play("wait s=25");
    EXPECT_EQ(serving(), 2);
}

TEST_F(Services, ScalingDoesNotSkipAPromotionOrAPause) {
    const auto scales = [this] { return user_->perform(parse_scenario("scale job=a count=3")[0]); };
    play(
        "cluster\nrun job=a type=service count=2 parallel=1 canary=1\nwait s=30\nedit job=a tasks\nwait "
        "s=10");
    EXPECT_FALSE(scales());
    play("promote job=a\npause-deployment job=a");
    EXPECT_FALSE(scales());
    play("resume-deployment job=a");
    EXPECT_TRUE(scales());
}

TEST_F(Services, AnAddedReplicaThatIsStillStartingHoldsNoTemplateChangeBack) {
    play("cluster\nrun job=a type=service count=2 parallel=1 warms-up=40\nwait s=60\nscale job=a count=3");
    play("wait s=2");
    auto& client = cluster_->clients.front();
    for (const auto& [id, runner] : client.runners)
        if (runner->attempt.index < 2) client.request_restart(id, cluster_->world.unix_now());
    play("wait s=5");
    EXPECT_EQ(restarted(), 1);
}

TEST_F(Services, ACommandRevivesAServiceWithoutRescheduleAttempts) {
    play("cluster\nrun job=a type=service reschedules=0\nwait s=30\ncrash-task job=a\nwait s=30");
    EXPECT_EQ(serving(), 0);
    play("evaluate job=a force\nwait s=5");
    EXPECT_EQ(serving(), 1);
}

TEST_F(Services, AnOriginalWithoutAProcessLosesToItsReplacement) {
    play(
        "cluster nodes=2\ncordon node=1\nrun job=a type=service restarts=1 lost-after=3600 "
        "reconcile=keep_original");
    play("wait s=30\nundrain node=1\npower-off node=0\nwait s=100\nboot node=0");
    EXPECT_EQ(fewest_serving_within(30), 1);
    EXPECT_EQ(count_attempts([](const Attempt& one) { return one.runs() && one.node == "n1"; }), 1);
}

TEST_F(Services, AFailedSystemAllocationIsReplacedWithAGrowingDelay) {
    play("cluster\nrun job=a type=system\nwait s=30");
    for (const int delay : {30, 60}) {
        play(fmt::format("crash-task job=a\nwait s={}", delay - 3));
        EXPECT_EQ(serving(), 0);
        play("wait s=6");
        EXPECT_EQ(serving(), 1);
    }
}

TEST_F(Services, ASystemUpdateThatMatchesNoNodeFailsAndStopsNothing) {
    play("cluster\nrun job=a type=system parallel=1\nwait s=30\nedit job=a avoid=0");
    EXPECT_EQ(fewest_serving_within(200), 1);
    EXPECT_EQ(deployment(), "failed");
}

TEST_F(Services, ASystemUpdateThatMatchesNoNodeCountsAllExcludedNodes) {
    play("cluster nodes=3\nrun job=a type=system parallel=1\nwait s=30");
    cluster::JobPlanRequest request;
    *request.mutable_job() = *job();
    auto& mistake = *request.mutable_job()->add_constraints();
    mistake.set_l_target("${meta.absent}");
    mistake.set_operand("is_set");
    const auto plan = cluster_->servers->call_sync<cluster::JobPlanResponse>("Job.Plan", request).value();
    EXPECT_EQ(plan.failed_tg_allocs().at("g").nodes_filtered(), 3);
}

TEST_F(Services, HealthSaysThatTheOnlySuitableNodeIsDown) {
    play("cluster nodes=3\ncordon node=0\ncordon node=2\nrun job=a type=service\nwait s=30\nundrain node=0");
    cluster::JobRegisterRequest request;
    auto& constraint = *(*request.mutable_job() = *job()).add_constraints();
    constraint.set_l_target("${node.unique.name}");
    constraint.set_operand("=");
    constraint.set_r_target("n1");
    ASSERT_TRUE(cluster_->call("Job.Register", request));
    play("wait s=30\npower-off node=1\npower-off node=2\nwait s=90");
    EXPECT_PRED_FORMAT2(IsSubstring, "1 suitable node is down or disconnected", problems());
}

TEST_F(Services, AHealthySystemUpdateLeavesANodeThatLacksItsVolume) {
    play("cluster nodes=2\nrun job=a type=system parallel=1\nwait s=30");
    cluster::VolumeDeleteRequest request;
    request.set_id(cluster_->clients.back().volume_id);
    request.set_force(true);
    ASSERT_TRUE(cluster_->call("Volumes.Delete", request));
    play("run job=a type=system parallel=1 volume\nwait s=2");
    EXPECT_EQ(count_attempts([](const Attempt& one) { return one.runs() && one.node == "n1"; }), 1);
    play("wait s=30");
    EXPECT_EQ(count_attempts([](const Attempt& one) { return one.runs() && one.node == "n1"; }), 0);
    EXPECT_EQ(serving(), 1);
    EXPECT_EQ(deployment(), "successful");
}

TEST_F(Services, APlanWarnsOfAnOutage) {
    play("cluster\nrun job=a type=service\nwait s=30");
    EXPECT_PRED_FORMAT2(IsSubstring, "is down until its only allocation", plan_warnings(parse("")));
    EXPECT_EQ(plan_warnings(parse("parallel=1 canary=1")), "");
    EXPECT_PRED_FORMAT2(IsSubstring, "set max_parallel = 1", plan_warnings(parse("count=2 parallel=2")));
    auto renamed = parse("");
    renamed.mutable_task_groups(0)->set_name("other");
    EXPECT_PRED_FORMAT2(IsSubstring, "Group \"g\" stops at once", plan_warnings(renamed));

    play("run job=a type=service count=3 parallel=1 warms-up=2\nwait s=60");
    auto uncounted = parse("");
    uncounted.mutable_task_groups(0)->clear_count();
    uncounted.mutable_task_groups(0)->mutable_scaling()->set_min(2);
    uncounted.mutable_task_groups(0)->mutable_scaling()->set_max(9);
    EXPECT_PRED_FORMAT2(IsSubstring, "is scaled from 3 down to 2", plan_warnings(uncounted));
    EXPECT_EQ(plan_warnings(parse("count=2")), "");
    play("break-check job=a pick=0\nwait s=2");
    EXPECT_PRED_FORMAT2(IsSubstring, "Of the 2 serving allocations, 1 remain",
                        plan_warnings(parse("count=2")));
}

TEST_F(Services, OnlyAWrittenUpdateBlockPacesTemplateChanges) {
    play("cluster");
    auto planned = parse("count=3");
    auto& block = *planned.mutable_task_groups(0)->mutable_tasks(0)->add_templates();
    block.set_dest_path("local/key");
    block.set_embedded_tmpl(R"({{ with nomadVar "nomad/jobs/a" }}{{ .key }}{{ end }})");
    EXPECT_PRED_FORMAT2(IsSubstring, "restarts all its allocations at once", plan_warnings(planned));
    planned.mutable_update()->set_max_parallel(1);
    EXPECT_EQ(plan_warnings(planned), "");
}

}  // namespace

}  // namespace drover::server::sim::generated
