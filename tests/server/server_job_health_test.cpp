// SPDX-License-Identifier: Apache-2.0
// Job health (job_health.h), as the job list and the list of problems report it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "proto/cluster/health.pb.h"
#include "proto/cluster/rollouts.pb.h"
#include "server-lite/runs/alloc_failure.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

class JobHealthTest : public ::testing::Test {
 protected:
    JobHealthTest() : server_(start()), client_(server_->port()) { EXPECT_TRUE(client_.register_node()); }

    static model::Job without_rescheduling(model::Job job) {
        auto& policy = *job.mutable_task_groups(0)->mutable_reschedule_policy();
        policy.set_attempts(0);
        policy.set_unlimited(false);
        return job;
    }
    std::vector<model::Allocation> submit(model::Job job, uint64_t version = 0) {
        (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["VERSION"] = std::to_string(version);
        run(*server_, job);
        return of_version(client_, version);
    }
    JobListResponse list() {
        return ask<JobListResponse>(server_->port(), "Job.ListWithHealth", ListRequest());
    }
    ProblemList problems() {
        return ask<ProblemsResponse>(server_->port(), "ClusterHealth.Problems", ListRequest()).list();
    }
    std::string only_wait() {
        const auto waits = list().jobs(0).health().waits();
        return waits.size() == 1 ? waits[0].description() : fmt::format("{} waits", waits.size());
    }
    std::string health() {
        const auto found = list().jobs(0).health();
        return fmt::format("{} {}/{}, {} failed", found.status(), found.running() + found.complete(),
                           found.desired(), found.failed());
    }

    std::unique_ptr<Server> server_;
    FakeClient client_;
};

TEST_F(JobHealthTest, ServiceWithFailedAllocationsIsDegraded) {
    const auto allocs = submit(without_rescheduling(service_job("web", 4)));
    ASSERT_TRUE(client_.report_healthy(allocs));
    EXPECT_EQ(health(), "running 4/4, 0 failed");
    ASSERT_TRUE(client_.report({allocs.begin() + 1, allocs.end()}, "failed"));
    EXPECT_EQ(health(), "degraded 1/4, 3 failed");
    EXPECT_FALSE(ask<JobListResponse>(server_->port(), "Job.List", ListRequest()).jobs(0).has_health());
}

TEST_F(JobHealthTest, BlockedJobNamesItsUnhealthyDriver) {
    const auto job = service_job("web", 1);
    const auto driver = job.task_groups(0).tasks(0).driver();
    (*client_.node.mutable_drivers())[driver].set_healthy(false);
    ASSERT_TRUE(client_.register_node());
    run(*server_, job);
    EXPECT_THAT(list().jobs(0).health().description(),
                ::testing::HasSubstr("1 node excluded by unhealthy driver " + driver));
}

TEST_F(JobHealthTest, BlockedJobCountsIneligibleNodes) {
    FakeClient other(server_->port());
    ASSERT_TRUE(other.register_node());
    NodeUpdateEligibilityRequest request;
    request.set_node_id(other.node.id());
    request.set_eligibility("ineligible");
    ask<NodeUpdateResponse>(server_->port(), "Node.UpdateEligibility", request);
    auto job = service_job("db", 1);
    auto& pinned = *job.add_constraints();
    pinned.set_l_target("${node.unique.id}");
    pinned.set_operand("=");
    pinned.set_r_target(other.node.id());
    run(*server_, job);
    EXPECT_THAT(list().jobs(0).health().description(),
                ::testing::HasSubstr("1 other node is draining or ineligible"));
}

TEST_F(JobHealthTest, FailingCheckIsDescribedInPlainText) {
    const auto allocs = submit(service_job("web", 1));
    ASSERT_TRUE(client_.report_healthy(allocs));
    const auto described = [&](const std::string& name, const std::string& output) {
        NodeUpdateServicesRequest request;
        request.set_node_id(client_.node.id());
        request.set_secret_id(client_.node.secret_id());
        auto& service = *request.add_services();
        service.set_id(fmt::format("_nomad-task-{}-group-g-web-http", allocs[0].id()));
        service.set_service_name("web");
        service.set_alloc_id(allocs[0].id());
        service.set_status("critical");
        auto& check = *service.add_checks();
        check.set_name(name);
        check.set_status("critical");
        check.set_output(output);
        EXPECT_TRUE(call_rpc<NodeUpdateServicesResponse>(server_->port(), "Node.UpdateServices", request));
        return list().jobs(0).health().description();
    };
    EXPECT_EQ(described(R"(service: "web" check)", "1 < 2\r\n"),
              R"(The check of service "web" is failing: 1 < 2)");
    EXPECT_EQ(
        described(R"(is "up")", "<!DOCTYPE html>\n<title>503</title><style>p {}</style><h1>503</h1><p>Busy"),
        R"(Check "is "up"" of service "web" is failing: 503 Busy)");
    EXPECT_EQ(described("a", "<html><script>f()</script>"),
              R"(Check "a" of service "web" is failing: the response is an HTML page)");
}

TEST(JobDiagnosis, ExitCodeZeroIsNotGivenAsTheCause) {
    // Each event is a type and a message.
    const auto described = [](std::vector<std::pair<std::string, std::string>> events) {
        model::Allocation alloc;
        auto& task = (*alloc.mutable_task_states())["t"];
        task.set_failed(true);
        events.emplace_back("Not Restarting", "");
        for (const auto& [type, message] : events) {
            auto& event = *task.add_events();
            event.set_type(type);
            event.set_message(message);
            event.set_display_message(message);
        }
        return diagnose_alloc(AllocRecord(packed_alloc(alloc), nullptr, false)).description;
    };
    EXPECT_EQ(described({{"Terminated", "plugin died"}}), R"(Task "t" failed: plugin died)");
    EXPECT_EQ(described({{"Restart Signaled", "unhealthy"}, {"Terminated", ""}}),
              R"(Task "t" failed: unhealthy)");
    EXPECT_EQ(described({{"Restart Signaled", "by user"}, {"Started", ""}, {"Terminated", ""}}),
              R"(Task "t" exited with code 0, but is expected to keep running)");
}

TEST(JobDiagnosis, NamesAShutdownThatEndedTheTask) {
    model::Allocation alloc;
    alloc.set_client_status("failed");
    alloc.set_end_cause(model::END_INTERRUPTED);
    auto& task = (*alloc.mutable_task_states())["t"];
    task.set_failed(true);
    auto& exit = *task.add_events();
    exit.set_type("Terminated");
    exit.set_signal(9);
    auto& decision = *task.add_events();
    decision.set_type("Not Restarting");
    (*decision.mutable_details())["node_shutdown"] = "true";
    EXPECT_EQ(diagnose_alloc(AllocRecord(packed_alloc(alloc), nullptr, false)).description,
              R"(Task "t" was killed by signal 9 when its node shut down)");
}

TEST_F(JobHealthTest, OnlyTheCurrentAllocationsCount) {
    const auto job = without_rescheduling(service_job("web", 1));
    const auto first = submit(job);
    ASSERT_TRUE(client_.report_healthy(first));
    const auto second = submit(job, 1);
    ASSERT_TRUE(client_.report(first, "complete"));
    ASSERT_TRUE(client_.report(second, "failed"));
    EXPECT_EQ(health(), "failed 0/1, 1 failed");
    ASSERT_TRUE(client_.report_healthy(submit(job, 2)));
    EXPECT_EQ(health(), "running 1/1, 0 failed");
}

TEST_F(JobHealthTest, BatchJobIsCompleteOnlyIfAllAllocationsSucceed) {
    const auto job = without_rescheduling(batch_job("sum", 5));
    const auto allocs = submit(job);
    EXPECT_EQ(health(), "starting 0/5, 0 failed");
    ASSERT_TRUE(client_.report({allocs.front()}, "complete"));
    ASSERT_TRUE(client_.report({allocs.begin() + 1, allocs.end()}, "failed"));
    EXPECT_EQ(health(), "degraded 1/5, 4 failed");
    ASSERT_TRUE(client_.report(submit(job, 1), "complete"));
    EXPECT_EQ(health(), "complete 5/5, 0 failed");
}

TEST_F(JobHealthTest, SystemJobNeedsOneAllocationPerNode) {
    FakeClient other(server_->port());
    ASSERT_TRUE(other.register_node());
    ASSERT_TRUE(client_.report_healthy(submit(testing::job("logs", "system", 1))));
    ASSERT_TRUE(other.report(other.wait_for_allocs(1), "failed"));
    EXPECT_EQ(health(), "degraded 1/2, 1 failed");
}

TEST_F(JobHealthTest, UnpromotedCanaryIsDeploying) {
    auto job = service_job("web", 1);
    job.mutable_task_groups(0)->mutable_update()->set_canary(1);
    ASSERT_TRUE(client_.report_healthy(submit(job)));
    job.mutable_task_groups(0)->set_count(3);
    ASSERT_TRUE(client_.report_healthy(submit(job, 1)));
    EXPECT_EQ(health(), "deploying 2/3, 0 failed");
}

TEST_F(JobHealthTest, ServiceWithCountZeroIsScaledDown) {
    run(*server_, service_job("web", 0));
    EXPECT_EQ(health(), "scaled down 0/0, 0 failed");
}

TEST_F(JobHealthTest, ArrayThatWaitsForItsOwnLimitHasNoProblem) {
    auto job = batch_job("sweep", 5);
    job.mutable_task_groups(0)->set_max_concurrent(2);
    ASSERT_TRUE(client_.report(submit(job), "running"));
    EXPECT_EQ(health(), "running 2/5, 0 failed");
    EXPECT_EQ(problems().total(), 0);
}

TEST_F(JobHealthTest, FailedCanaryIsAProblemThoughTheOldVersionRuns) {
    auto job = without_rescheduling(service_job("web", 1));
    job.mutable_task_groups(0)->mutable_update()->set_canary(1);
    ASSERT_TRUE(client_.report_healthy(submit(job)));
    const auto canaries = submit(job, 1);
    EXPECT_EQ(problems().total(), 0);
    ASSERT_TRUE(client_.report(canaries, "failed"));
    DeploymentAllocHealthRequest request;
    request.set_deployment_id(canaries.front().deployment_id());
    request.add_unhealthy(canaries.front().id());
    ASSERT_TRUE(call_rpc<DeploymentUpdateResponse>(server_->port(), "Deployment.SetAllocHealth", request));
    const auto found = problems();
    ASSERT_EQ(found.total(), 1);
    EXPECT_EQ(found.problems(0).kind(), "deployment-failed");
    EXPECT_EQ(found.problems(0).alloc_id(), canaries.front().id());
    EXPECT_THAT(only_wait(), ::testing::HasSubstr("Version 1 failed, so new allocations run version 0"));
}

TEST_F(JobHealthTest, FailedDeploymentNamesTheCrashOfAStoppedCanary) {
    auto job = service_job("web", 1);
    job.mutable_task_groups(0)->mutable_update()->set_canary(1);
    ASSERT_TRUE(client_.report_healthy(submit(job)));
    const auto canary = submit(job, 1).front();
    DeploymentFailRequest fail;
    fail.set_deployment_id(canary.deployment_id());
    ASSERT_TRUE(call_rpc<DeploymentUpdateResponse>(server_->port(), "Rollouts.Fail", fail));
    NodeUpdateAllocsRequest request;
    request.set_node_id(client_.node.id());
    request.set_secret_id(client_.node.secret_id());
    auto& update = *request.add_allocs();
    update.set_id(canary.id());
    update.set_client_status("complete");
    auto& task = (*update.mutable_task_states())[job.task_groups(0).tasks(0).name()];
    task.set_state("dead");
    task.add_events()->set_type("Terminated");
    task.mutable_events(0)->set_exit_code(4);
    task.add_events()->set_type("Restarting");
    task.mutable_events(1)->set_start_delay(kSecond);
    ASSERT_TRUE(call_rpc<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", request));
    EXPECT_THAT(only_wait(), ::testing::HasSubstr("exited with code 4"));
}

TEST_F(JobHealthTest, PausedDeploymentIsAProblem) {
    auto job = service_job("web", 1);
    job.mutable_task_groups(0)->mutable_update()->set_canary(1);
    ASSERT_TRUE(client_.report_healthy(submit(job)));
    DeploymentPauseRequest request;
    request.set_deployment_id(submit(job, 1).front().deployment_id());
    request.set_pause(true);
    ASSERT_TRUE(call_rpc<DeploymentUpdateResponse>(server_->port(), "Rollouts.Pause", request));
    const auto found = problems();
    ASSERT_EQ(found.total(), 1);
    EXPECT_EQ(found.problems(0).kind(), "deployment-paused");
    EXPECT_THAT(only_wait(), ::testing::HasSubstr("version 1 is paused, so new allocations run version 0"));
}

TEST_F(JobHealthTest, ManyBlockedJobsDoNotHideAFailedOne) {
    ASSERT_TRUE(client_.report(submit(without_rescheduling(batch_job("sum", 1))), "failed"));
    for (int i = 0; i < 110; ++i) {
        auto job = service_job(fmt::format("blocked-{}", i), 1);
        job.clear_datacenters();
        job.add_datacenters("elsewhere");
        run(*server_, job);
    }
    run_until_idle();
    const auto found = problems();
    EXPECT_EQ(found.total(), 111);
    ASSERT_EQ(found.problems_size(), 101);
    EXPECT_EQ(found.problems(0).subject(), "sum");
}

TEST_F(JobHealthTest, OnlyABatchJobThatCannotStartIsAWarning) {
    const auto batch = [&](const std::string& id, int64_t share_of_memory) {
        auto job = testing::job(id, "batch", 1);
        job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(
            client_.node.node_resources().memory().memory_mb() * share_of_memory / 100);
        return job;
    };
    run(*server_, batch("running", 60));
    run(*server_, batch("huge", 200));
    // More than one report can forecast.
    for (int i = 0; i < 101; ++i) run(*server_, batch(fmt::format("queued-{}", i), 60));
    auto nowhere = batch("without-node", 1);
    nowhere.mutable_task_groups(0)->mutable_tasks(0)->set_driver("absent");
    run(*server_, nowhere);
    std::map<std::string, std::set<std::string>> subjects;
    const auto found = problems();
    for (const auto& problem : found.problems()) subjects[problem.severity()].insert(problem.subject());
    EXPECT_THAT(subjects["warning"], ::testing::ElementsAre("huge", "without-node"));
    EXPECT_EQ(subjects["info"].size(), 98U);
    EXPECT_EQ(found.total(), 103);
}

TEST_F(JobHealthTest, APersonsFailedRunIsNotTheOperators) {
    auto job = without_rescheduling(testing::job("nightly", "batch", 1));
    ASSERT_TRUE(client_.report(submit(job), "failed"));
    EXPECT_EQ(problems().problems(0).severity(), "critical");
    (*client_.node.mutable_drivers())["raw_exec"] = client_.node.drivers().at("mock");
    ASSERT_TRUE(client_.register_node());
    auto& task = *job.mutable_task_groups(0)->mutable_tasks(0);
    task.set_driver("raw_exec");
    task.mutable_init();
    (*task.mutable_config()->mutable_fields())["command"].set_string_value("false");
    ASSERT_TRUE(client_.report(submit(job, 1), "failed"));
    EXPECT_EQ(problems().problems(0).kind(), "job-failed");
    EXPECT_EQ(problems().problems(0).severity(), "info");
}

TEST_F(JobHealthTest, AFailedCanaryIsNamedWhileItsDeploymentRuns) {
    auto web = without_rescheduling(service_job("web", 1));
    web.mutable_task_groups(0)->mutable_update()->set_canary(1);
    ASSERT_TRUE(client_.report_healthy(submit(web)));
    ASSERT_TRUE(client_.report(submit(web, 1), "failed"));
    EXPECT_THAT(only_wait(), ::testing::StartsWith("Version 1"));
    EXPECT_THAT(only_wait(), ::testing::HasSubstr("drover deployment fail "));
}

TEST(JobHealthBeforeScheduling, IsPending) {
    const auto server = start(options("", [](auto& config) {
        config.mutable_server()->mutable_default_scheduler_config()->set_pause_eval_broker(true);
    }));
    run(*server, service_job("web", 1));
    const auto list = ask<JobListResponse>(server->port(), "Job.ListWithHealth", ListRequest());
    EXPECT_EQ(list.jobs(0).health().status(), "pending");
}

TEST(PausedScheduling, IsAProblemUntilItResumes) {
    const auto server = start(options(""));
    for (const bool paused : {true, false}) {
        SetSchedulerConfigRequest request;
        request.mutable_config()->set_scheduler_algorithm("binpack");
        request.mutable_config()->set_pause_eval_broker(paused);
        ask<SetSchedulerConfigResponse>(server->port(), "Cluster.SetSchedulerConfig", request);
        const auto found = ask<ProblemsResponse>(server->port(), "ClusterHealth.Problems", ListRequest());
        EXPECT_EQ(std::ranges::count(found.list().problems(), "scheduling-paused", &cluster::Problem::kind),
                  paused ? 1 : 0);
    }
}

}  // namespace
}  // namespace drover::server
