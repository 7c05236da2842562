// SPDX-License-Identifier: Apache-2.0
// Runs: outcomes, records, holds, cancellations, retries, and the progress that updates of an array keep.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "model/status.h"
#include "proto/cluster/health.pb.h"
#include "proto/cluster/runs.pb.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;
using ::testing::HasSubstr;

class RunsTest : public ::testing::Test {
 protected:
    RunsTest() : server_(start()), client_(server_->port()) { EXPECT_TRUE(client_.register_node()); }

    static model::Job array(int64_t count, int64_t concurrent) {
        auto job = batch_job("j", count);
        auto& group = *job.mutable_task_groups(0);
        if (concurrent > 0) group.set_max_concurrent(concurrent);
        group.mutable_reschedule_policy()->set_attempts(0);
        group.mutable_reschedule_policy()->set_unlimited(false);
        return job;
    }
    static model::Job gang(int64_t count) {
        auto job = array(count, 0);
        job.mutable_task_groups(0)->set_gang("ring");
        return job;
    }

    model::Run read(const std::string& id = "j") {
        RunGetRequest request;
        request.set_job_id(id);
        return ask<RunGetResponse>(server_->port(), "Runs.Get", request).run();
    }
    // Returns the run's status, and that of each index with its number of attempts.
    std::string statuses() {
        const auto run = read();
        std::string text = run.status() + ":";
        for (const auto& range : run.indexes())
            for (int64_t i = range.first(); i <= range.last(); ++i)
                text += fmt::format(" {}/{}", range.status(), range.attempts());
        return text;
    }
    std::string control(const std::string& action, const std::vector<int64_t>& indexes = {},
                        bool all = false) {
        RunControlRequest request;
        request.set_job_id("j");
        request.set_action(action);
        request.mutable_indexes()->Assign(indexes.begin(), indexes.end());
        request.set_all(all);
        const auto response = call_rpc<RunControlResponse>(server_->port(), "Runs.Control", request);
        return response ? "" : response.error().message();
    }
    model::AllocationListStub latest(int64_t index) {
        model::AllocationListStub found;
        for (const auto& alloc : allocs_of(*server_, "j"))
            if (model::alloc_index(alloc.name()) == index) found = alloc;
        return found;
    }
    // Reports that the index's task has exited. A task that the servers stopped is killed first, unless it
    // `crashed` before its client learned of the stop.
    void end(int64_t index, int64_t code, const std::string& description = "", bool crashed = false) {
        const auto alloc = latest(index);
        const bool killed = !crashed && (alloc.desired_status() != "run" || !description.empty());
        NodeUpdateAllocsRequest request;
        request.set_node_id(client_.node.id());
        request.set_secret_id(client_.node.secret_id());
        auto& update = *request.add_allocs();
        update.set_id(alloc.id());
        update.set_client_status(code == 0 || killed ? "complete" : "failed");
        update.set_client_description(description);
        auto& task = (*update.mutable_task_states())["t"];
        task.set_state("dead");
        task.set_finished_at(runtime().unix_now());
        task.set_failed(code != 0 && !killed);
        if (killed) task.add_events()->set_type("Killing");
        task.add_events()->set_type("Terminated");
        task.mutable_events()->rbegin()->set_exit_code(code);
        ASSERT_TRUE(call_rpc<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", request));
    }
    void time_out(int64_t index) { end(index, 143, "allocation exceeded max_run_duration"); }
    void stop_alloc(int64_t index) {
        AllocStopRequest request;
        request.set_alloc_id(latest(index).id());
        ASSERT_TRUE(call_rpc<AllocStopResponse>(server_->port(), "Alloc.Stop", request));
    }
    void purge() {
        JobDeregisterRequest request;
        request.set_job_id("j");
        request.set_purge(true);
        ASSERT_TRUE(call_rpc<JobDeregisterResponse>(server_->port(), "Job.Deregister", request));
    }
    model::JobHealth health() {
        return ask<JobListResponse>(server_->port(), "Job.ListWithHealth", ListRequest()).jobs(0).health();
    }
    // Returns the severity of the job's problem, if it has one.
    std::string problem() {
        const auto response = ask<ProblemsResponse>(server_->port(), "ClusterHealth.Problems", ListRequest());
        for (const auto& one : response.list().problems())
            if (one.subject() == "j") return one.severity();
        return "";
    }
    RunListResponse list() { return ask<RunListResponse>(server_->port(), "Runs.List", RunListRequest()); }

    std::unique_ptr<Server> server_;
    FakeClient client_;
};

TEST_F(RunsTest, TimeoutIsNoSuccessForHealthOrDependencies) {
    run(*server_, array(1, 0));
    auto next = batch_job("next", 1);
    next.add_dependencies()->set_job_id("j");
    run(*server_, next);
    time_out(0);
    EXPECT_EQ(statuses(), "timed-out: timed-out/1");
    EXPECT_EQ(latest(0).client_status(), "complete");
    EXPECT_EQ(health().status(), "failed");
    EXPECT_EQ(health().outcome(), "timed-out");
    EXPECT_THAT(health().description(), HasSubstr("reached its time limit"));
    EXPECT_EQ(read("next").status(), "skipped");
    EXPECT_EQ(read("next").description(), "job \"j\" had to succeed, but failed");
}

TEST_F(RunsTest, FailedIndexWaitsWhileItHasAttemptsLeft) {
    run(*server_, batch_job("j", 1));  // one attempt by default
    end(0, 7);
    EXPECT_EQ(statuses(), "waiting: waiting/1");
    advance(10 * kSecond);
    end(0, 9);
    EXPECT_EQ(statuses(), "failed: failed/2");
    EXPECT_EQ(read().exit_code(), 9);
}

TEST(AttemptExitCode, IsUnknownIfTheDriverReportedOnlyAnError) {
    model::TaskGroup group;
    group.add_tasks()->set_name("t");
    model::Allocation alloc;
    auto& task = (*alloc.mutable_task_states())["t"];
    task.set_failed(true);
    auto& event = *task.add_events();
    event.set_type("Terminated");
    event.set_message("the queue is gone");
    EXPECT_EQ(attempt_exit_code(alloc, group), std::nullopt);
    event.set_exit_code(3);
    EXPECT_EQ(attempt_exit_code(alloc, group), 3);
}

TEST_F(RunsTest, OutcomeOutlivesAStopAndGarbageCollection) {
    run(*server_, array(3, 3));
    end(0, 0), end(1, 0), end(2, 7);
    EXPECT_EQ(control("cancel"), "");
    EXPECT_EQ(statuses(), "failed: succeeded/1 succeeded/1 failed/1");
    advance(5 * kHour);
    EXPECT_FALSE(get_job(*server_, "j").has_id());
    EXPECT_EQ(statuses(), "failed: succeeded/1 succeeded/1 failed/1");
    EXPECT_TRUE(read().archived());
    EXPECT_EQ(read().exit_code(), 7);
    EXPECT_EQ(read().indexes(1).node_name(), client_.node.name());
    EXPECT_EQ(list().runs_size(), 1);
    EXPECT_THAT(control("retry"), HasSubstr("was garbage-collected"));
    auto next = batch_job("next", 1);
    next.add_dependencies()->set_job_id("j");
    run(*server_, next);
    EXPECT_EQ(read("next").status(), "skipped");
}

TEST_F(RunsTest, RetentionKeepsTheJobButNotItsProblem) {
    auto job = array(1, 0);
    job.set_retention(6 * kHour);
    run(*server_, job);
    end(0, 1);
    EXPECT_EQ(problem(), "warning");
    advance(5 * kHour);
    EXPECT_EQ(allocs_of(*server_, "j").size(), 1);
    EXPECT_EQ(problem(), "");
    advance(2 * kHour);
    EXPECT_TRUE(read().archived());
}

TEST_F(RunsTest, PurgedRunIsRecordedAsCancelled) {
    run(*server_, array(2, 1));
    end(0, 0);
    purge();
    EXPECT_EQ(statuses(), "cancelled: succeeded/1 cancelled/1");
}

TEST_F(RunsTest, UpdatesThatLeaveTheTaskAloneRepeatNoTrial) {
    auto job = array(4, 2);
    run(*server_, job);
    end(0, 0), end(1, 3);
    job.set_priority(60);
    job.mutable_task_groups(0)->set_max_run_duration(kHour);
    EXPECT_EQ(run(*server_, job).warnings(), "");
    EXPECT_EQ(statuses(), "running: succeeded/1 failed/1 running/1 running/1");
    end(2, 0), end(3, 0);
    job.mutable_task_groups(0)->set_count(5);
    run(*server_, job);
    end(4, 0);
    EXPECT_EQ(statuses(), "failed: succeeded/1 failed/1 succeeded/1 succeeded/1 succeeded/1");
    EXPECT_EQ(list().runs_size(), 1);
}

TEST_F(RunsTest, UpdateOfTheTaskSaysWhatItStopsAndRepeats) {
    auto job = array(4, 2);
    run(*server_, job);
    end(0, 0);
    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RATE"] = "2";
    const auto warnings = run(*server_, job).warnings();
    EXPECT_THAT(warnings, HasSubstr("stops 2 running allocations of batch job \"j\""));
    EXPECT_THAT(warnings, HasSubstr("runs 1 finished allocation again"));
}

TEST_F(RunsTest, LoweringTheCountSaysWhatItStopsAndForgets) {
    auto job = array(4, 3);
    run(*server_, job);
    end(0, 0), end(1, 0);
    job.mutable_task_groups(0)->set_count(1);
    const auto warnings = run(*server_, job).warnings();
    EXPECT_THAT(warnings, HasSubstr("stops 2 running allocations"));
    EXPECT_THAT(warnings, HasSubstr("lowers the count of group"));
}

TEST_F(RunsTest, StoppedArrayResumesButAFinishedOneStartsOver) {
    const auto job = array(3, 1);
    run(*server_, job);
    end(0, 0);
    EXPECT_EQ(control("cancel"), "");
    end(1, 0);
    EXPECT_EQ(statuses(), "cancelled: succeeded/1 cancelled/1 cancelled/0");
    run(*server_, job);
    EXPECT_EQ(statuses(), "running: succeeded/1 running/2 waiting/0");
    EXPECT_THAT(health().status(), ::testing::AnyOf("starting", "running"));
    end(1, 0), end(2, 0);
    EXPECT_EQ(control("cancel"), "");
    run(*server_, job);
    EXPECT_EQ(statuses(), "running: running/2 waiting/2 waiting/1");
}

TEST_F(RunsTest, RunThatIsStoppedBetweenAttemptsIsCancelledAndResumes) {
    auto job = batch_job("j", 2);
    job.mutable_task_groups(0)->set_max_concurrent(2);
    run(*server_, job);
    end(0, 0), end(1, 7);
    EXPECT_EQ(control("cancel"), "");
    advance(kMinute / 6);
    EXPECT_EQ(statuses(), "cancelled: succeeded/1 cancelled/1");
    run(*server_, job);
    EXPECT_EQ(statuses(), "running: succeeded/1 running/2");
}

TEST_F(RunsTest, HoldOfAnIndexSurvivesAnUpdateOfTheTask) {
    auto job = array(2, 1);
    run(*server_, job);
    EXPECT_EQ(control("hold", {1}), "");
    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RATE"] = "2";
    run(*server_, job);
    end(0, 0);
    EXPECT_THAT(statuses(), HasSubstr("held/0"));
}

TEST_F(RunsTest, ResubmittingAFinishedJobSaysThatNothingStarts) {
    run(*server_, array(1, 0));
    end(0, 0);
    EXPECT_THAT(run(*server_, array(1, 0)).warnings(), HasSubstr("drover job retry -all j"));
    EXPECT_EQ(list().runs_size(), 1);
    EXPECT_THAT(control("retry"), HasSubstr("succeeded"));
    EXPECT_EQ(control("retry", {}, true), "");
    end(0, 4);
    EXPECT_EQ(statuses(), "failed: failed/2");
    EXPECT_EQ(list().runs_size(), 2);
}

TEST_F(RunsTest, HeldRunStartsNothingAndDoesNotEnd) {
    run(*server_, array(3, 1));
    EXPECT_EQ(control("hold"), "");
    end(0, 0);
    EXPECT_EQ(statuses(), "held: succeeded/1 held/0 held/0");
    EXPECT_EQ(get_job(*server_, "j").status(), "pending");
    EXPECT_THAT(health().description(), HasSubstr("drover job release j"));
    EXPECT_EQ(problem(), "");
    EXPECT_EQ(control("release", {2}), "");
    end(2, 0);
    EXPECT_EQ(statuses(), "held: succeeded/1 held/0 succeeded/1");
    EXPECT_EQ(control("release"), "");
    end(1, 0);
    EXPECT_EQ(read().status(), "succeeded");
    EXPECT_THAT(control("hold"), HasSubstr("already ended"));
}

TEST_F(RunsTest, CancelledIndexesFreeTheirSlotsAndCanBeRetried) {
    run(*server_, array(4, 1));
    EXPECT_EQ(control("cancel", {0, 1}), "");
    end(0, 0);
    EXPECT_EQ(statuses(), "running: cancelled/1 cancelled/0 running/1 waiting/0");
    end(2, 0), end(3, 0);
    EXPECT_EQ(read().status(), "cancelled");
    EXPECT_EQ(control("retry", {1}), "");
    end(1, 0);
    EXPECT_EQ(statuses(), "cancelled: cancelled/1 succeeded/1 succeeded/1 succeeded/1");
    EXPECT_EQ(read().indexes(0).alloc_id(), latest(0).id());
    EXPECT_EQ(control("retry"), "");
    end(0, 0);
    EXPECT_EQ(statuses(), "succeeded: succeeded/2 succeeded/1 succeeded/1 succeeded/1");
    EXPECT_EQ(list().runs_size(), 1);
    EXPECT_THAT(control("retry", {4}), HasSubstr("expected 0 to 3"));
}

TEST_F(RunsTest, RetryLeavesRunningIndexesAlone) {
    run(*server_, array(3, 3));
    end(0, 1), time_out(1);
    EXPECT_THAT(control("retry", {2}), HasSubstr("nothing to retry"));
    EXPECT_EQ(control("retry"), "");
    EXPECT_EQ(statuses(), "running: running/2 running/2 running/1");
}

TEST_F(RunsTest, RetryOfOneIndexOfAStoppedRunStartsOnlyThatIndex) {
    run(*server_, array(3, 1));
    end(0, 5);
    EXPECT_EQ(control("cancel"), "");
    end(1, 0);
    EXPECT_EQ(control("retry", {2}), "");
    end(2, 0);
    EXPECT_EQ(statuses(), "failed: failed/1 cancelled/1 succeeded/1");
}

TEST_F(RunsTest, InterruptedIndexRunsAgainOnlyWithRequeue) {
    auto job = array(2, 1);
    job.mutable_task_groups(0)->set_requeue(false);
    run(*server_, job);
    stop_alloc(0);
    end(0, 0);
    end(1, 0);
    EXPECT_EQ(statuses(), "interrupted: interrupted/1 succeeded/1");
    EXPECT_EQ(control("retry"), "");
    EXPECT_EQ(statuses(), "running: running/2 succeeded/1");
    job.mutable_task_groups(0)->set_requeue(true);
    run(*server_, job);
    stop_alloc(0);
    EXPECT_EQ(statuses(), "running: running/3 succeeded/1");
}

TEST_F(RunsTest, LostIndexIsNotRequeuedWhenItsNodeReturns) {
    auto job = array(1, 1);
    job.mutable_task_groups(0)->set_requeue(false);
    run(*server_, job);
    advance(5 * kMinute);  // the node sends no heartbeats
    EXPECT_EQ(statuses(), "interrupted: interrupted/1");
    EXPECT_EQ(read().description(), "node \"n1\" went down");
    EXPECT_THAT(health().description(), ::testing::EndsWith("was lost, because node \"n1\" went down"));
    ASSERT_TRUE(client_.register_node());
    end(0, 0);
    run(*server_, job);
    EXPECT_EQ(statuses(), "interrupted: interrupted/1");
    EXPECT_THAT(health().description(), ::testing::EndsWith("was lost, because node \"n1\" went down"));
}

TEST_F(RunsTest, PreemptedGangIsNotComplete) {
    SetSchedulerConfigRequest config;
    config.mutable_config()->mutable_preemption_config()->set_batch_scheduler_enabled(true);
    ASSERT_TRUE(call_rpc<SetSchedulerConfigResponse>(server_->port(), "Cluster.SetSchedulerConfig", config));
    for (const bool requeue : {true, false}) {
        auto job = gang(2), urgent = batch_job(requeue ? "first" : "second", 1);
        job.mutable_task_groups(0)->set_requeue(requeue);
        job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_cpu(400'000);
        urgent.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_cpu(900'000);
        urgent.set_priority(90);
        run(*server_, job);
        run(*server_, urgent);
        end(0, 0), end(1, 0);
        EXPECT_EQ(statuses(),
                  requeue ? "waiting: waiting/1 waiting/1" : "preempted: preempted/1 preempted/1");
        purge();
        model::Allocation done;
        done.set_id(allocs_of(*server_, urgent.id()).at(0).id());
        ASSERT_TRUE(client_.report({done}, "complete"));
    }
}

TEST_F(RunsTest, GangFailsAndIsRetriedAsAWhole) {
    run(*server_, gang(3));
    end(0, 0), end(1, 2), end(2, 0);
    EXPECT_EQ(statuses(), "failed: succeeded/1 failed/1 cancelled/1");
    EXPECT_THAT(control("retry", {1}), HasSubstr("gang"));
    EXPECT_EQ(control("retry"), "");
    EXPECT_EQ(statuses(), "running: running/2 running/2 running/2");
}

TEST_F(RunsTest, WhatEndsAGangCountsForAllMembers) {
    auto job = gang(2);
    job.mutable_task_groups(0)->set_max_run_duration(kHour);
    job.add_gangs()->set_name("ring");
    job.mutable_gangs(0)->set_completion("leader");
    run(*server_, job);
    time_out(1), end(0, 1);
    EXPECT_EQ(statuses(), "timed-out: timed-out/1 timed-out/1");
    EXPECT_EQ(control("retry"), "");
    end(0, 0), end(1, 0);
    EXPECT_EQ(statuses(), "succeeded: succeeded/2 cancelled/2");
    EXPECT_EQ(health().status(), "complete");
}

TEST_F(RunsTest, InterruptedMemberEndsAGangWithoutRequeue) {
    auto job = gang(2);
    job.mutable_task_groups(0)->set_requeue(false);
    run(*server_, job);
    stop_alloc(1);
    EXPECT_EQ(latest(0).desired_status(), "stop");
    end(0, 0), end(1, 0);
    EXPECT_EQ(statuses(), "interrupted: interrupted/1 interrupted/1");
    EXPECT_EQ(read().description(), "rank 1: it was stopped on node \"n1\" by a drain or `alloc stop`");
}

TEST_F(RunsTest, FailedGangNamesTheRankThatFailedFirst) {
    run(*server_, gang(3));
    advance(kSecond);
    end(2, 7);
    advance(kSecond);
    end(0, 1, "", true), end(1, 0);
    EXPECT_EQ(statuses(), "failed: failed/1 cancelled/1 failed/1");
    EXPECT_EQ(read().exit_code(), 7);
    EXPECT_THAT(read().description(), ::testing::StartsWith("rank 2 on node \"n1\": "));
}

TEST_F(RunsTest, HeldGangStartsNoMemberUntilItIsReleased) {
    auto job = gang(2), blocker = batch_job("blocker", 1);
    job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_cpu(400'000);
    blocker.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_cpu(500'000);
    run(*server_, blocker);
    run(*server_, job);
    EXPECT_THAT(control("hold", {1}), HasSubstr("gang"));
    EXPECT_EQ(control("hold"), "");
    model::Allocation done;
    done.set_id(allocs_of(*server_, "blocker").at(0).id());
    ASSERT_TRUE(client_.report({done}, "complete"));
    advance(kSecond);
    EXPECT_EQ(statuses(), "held: held/0 held/0");
    EXPECT_EQ(control("release"), "");
    EXPECT_EQ(statuses(), "running: running/1 running/1");

    // An update must not replace members one by one, as it does the running indexes of a held array.
    EXPECT_EQ(control("hold"), "");
    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RATE"] = "2";
    run(*server_, job);
    EXPECT_EQ(allocs_of(*server_, "j").size(), 2);
}

TEST_F(RunsTest, RetryOfASucceededSysbatchRunStartsOnlyOnNewNodes) {
    run(*server_, testing::job("j", "sysbatch", 1));
    end(0, 0);
    EXPECT_THAT(control("retry"), HasSubstr("succeeded. To run it again"));
    FakeClient joined(server_->port());
    ASSERT_TRUE(joined.register_node());
    EXPECT_EQ(statuses(), "succeeded: succeeded/1");
    EXPECT_EQ(control("retry"), "");
    EXPECT_EQ(statuses(), "running: succeeded/1 running/1");
    ASSERT_TRUE(joined.report(joined.allocs(), "complete"));
    EXPECT_EQ(statuses(), "succeeded: succeeded/1 succeeded/1");
}

TEST_F(RunsTest, NumberIsRefusedOnlyIfItCouldMeanAnotherRun) {
    for (const char* id : {"j", "b", "c", "d", "1st", "20", "21", "3-a", "3-b"})
        run(*server_, batch_job(id, 1));
    const auto resolve = [&](const char* name) {
        RunGetRequest request;
        request.set_job_id(name);
        const auto response = call_rpc<RunGetResponse>(server_->port(), "Runs.Get", request);
        return response ? response->run().job_id() : response.error().message();
    };
    EXPECT_THAT(resolve("1"), HasSubstr(R"(number of run "j" and a prefix of "1st":)"));
    EXPECT_EQ(resolve("2"), "b");
    EXPECT_THAT(resolve("3"), HasSubstr(R"(number of run "c" and a prefix of "3-a", "3-b":)"));
    EXPECT_EQ(resolve("4"), "d");
}

TEST_F(RunsTest, PrefixSelectsLiveAndCollectedRuns) {
    run(*server_, array(1, 0));
    purge();
    run(*server_, batch_job("j2", 1));
    run(*server_, batch_job("other", 1));
    RunListRequest request;
    request.mutable_query()->set_prefix("j");
    EXPECT_EQ(ask<RunListResponse>(server_->port(), "Runs.List", request).runs_size(), 2);
}

class RunChainsTest : public RunsTest {
 protected:
    static model::Job follower(const std::string& id, const std::string& awaited, const std::string& after) {
        auto job = batch_job(id, 1);
        auto& dependency = *job.add_dependencies();
        dependency.set_job_id(awaited);
        dependency.set_after(after);
        return job;
    }
    std::string refusal(const model::Job& job) {
        JobRegisterRequest request;
        *request.mutable_job() = job;
        const auto response = call_rpc<JobRegisterResponse>(server_->port(), "Job.Register", request);
        return response ? "" : response.error().message();
    }
    std::string index_statuses(const std::string& id) {
        std::string text;
        for (const auto& range : read(id).indexes())
            for (int64_t i = range.first(); i <= range.last(); ++i) text += range.status()[0];
        return text;
    }
    void cancel(const std::string& id) {
        JobDeregisterRequest request;
        request.set_job_id(id);
        ASSERT_TRUE(call_rpc<JobDeregisterResponse>(server_->port(), "Job.Deregister", request));
    }
};

TEST_F(RunChainsTest, ASkippedJobMeetsAFailureOnlyIfThatIsAllowed) {
    run(*server_, array(1, 0));
    run(*server_, follower("second", "j", "failure"));
    run(*server_, follower("handler", "second", "failure"));
    auto third = follower("third", "second", "failure");
    third.mutable_dependencies(0)->set_unless_skipped(true);
    run(*server_, third);
    end(0, 0);
    EXPECT_EQ(read("second").status(), "skipped");
    EXPECT_EQ(read("handler").status(), "running");
    EXPECT_EQ(read("third").status(), "skipped");
}

TEST_F(RunChainsTest, ADependencyOnAnIndexIgnoresTheOthers) {
    run(*server_, array(3, 3));
    const auto after_index = [&](const std::string& id, int64_t index) {
        auto job = follower(id, "j", "success");
        job.mutable_dependencies(0)->set_index(index);
        return refusal(job);
    };
    EXPECT_THAT(after_index("none", 3), HasSubstr("has no index 3: expected 0 to 2"));
    EXPECT_EQ(after_index("first", 0) + after_index("second", 1), "");
    end(1, 7);
    EXPECT_EQ(read("first").status() + " " + read("second").status(), "waiting skipped");
    end(0, 0);
    EXPECT_EQ(read("first").status(), "running");
    end(2, 0);
    purge();
    EXPECT_EQ(after_index("late", 2), "");
    EXPECT_EQ(read("late").status(), "running");
}

TEST_F(RunChainsTest, PairedIndexesFollowTheirCounterpartsByValue) {
    (*client_.node.mutable_attributes())["drover.feature_level"] = "4";  // for array values
    ASSERT_TRUE(client_.register_node());
    auto first = array(3, 3);
    first.mutable_task_groups(0)->set_array_values("1-3");
    run(*server_, first);
    end(0, 0);
    auto second = follower("second", "j", "success");
    second.mutable_dependencies(0)->set_paired(true);
    second.mutable_task_groups(0)->set_count(4);
    second.mutable_task_groups(0)->set_max_concurrent(4);
    run(*server_, second);
    EXPECT_EQ(index_statuses("second"), "wrww");  // waiting, running
    end(2, 1);
    EXPECT_EQ(index_statuses("second"), "wrwc");  // cancelled
    end(1, 0);
    EXPECT_EQ(index_statuses("second"), "crrc");
}

TEST_F(RunChainsTest, ASingletonWaitsForAllEarlierRunsOfItsName) {
    for (const char* id : {"j", "second", "third"}) {
        auto job = array(1, 0);
        job.set_id(id);
        job.set_name("training");
        job.set_singleton(true);
        run(*server_, job);
    }
    cancel("second");
    EXPECT_EQ(read("third").status(), "waiting");
    end(0, 1);
    EXPECT_EQ(read("third").status(), "running");
}

TEST_F(RunChainsTest, AJobWaitsForItsStartTime) {
    auto job = array(1, 0);
    job.set_start_after("soon");
    EXPECT_THAT(refusal(job), HasSubstr("expected a time such as"));
    job.set_start_after(format_rfc3339(runtime().unix_now() + kHour));
    run(*server_, job);
    EXPECT_EQ(statuses(), "waiting: waiting/0");
    cancel("j");
    EXPECT_EQ(read().status(), "cancelled");
    job.set_start_after(format_rfc3339(runtime().unix_now() + kMinute));
    run(*server_, job);
    advance(kMinute - kSecond);
    EXPECT_TRUE(allocs_of(*server_, "j").empty());
    ASSERT_TRUE(client_.register_node());
    advance(2 * kSecond);
    EXPECT_EQ(allocs_of(*server_, "j").size(), 1U);
}

TEST_F(RunChainsTest, EachIndexKeepsItsResultNodeAndTimesAfterItsAllocation) {
    constexpr int64_t kCount = 540;  // more ranges than a record lists
    run(*server_, array(kCount, 2));
    for (int64_t index = 0; index < kCount; ++index) {
        advance(kMillisecond);
        end(index, index % 2);
    }
    const auto before = read();
    purge();
    const auto after = read();
    ASSERT_TRUE(after.archived());
    ASSERT_EQ(after.indexes_size(), kCount);
    for (int at = 0; at < kCount; ++at) {
        const auto &kept = after.indexes(at), &live = before.indexes(at);
        ASSERT_EQ(kept.status(), at % 2 == 0 ? "succeeded" : "failed") << at;
        ASSERT_EQ(kept.node_name(), client_.node.name());
        ASSERT_EQ(kept.start_time() / kMillisecond, live.start_time() / kMillisecond);
        ASSERT_EQ(kept.finish_time() / kMillisecond, live.finish_time() / kMillisecond);
    }
}

}  // namespace
}  // namespace drover::server
