// SPDX-License-Identifier: Apache-2.0
// The order and the reports of voluntary stops. The generated simulation checks their number.
#include <gtest/gtest.h>

#include "model/template_errors.h"
#include "proto/cluster/drain_plan.pb.h"
#include "proto/cluster/health.pb.h"
#include "proto/cluster/scaling.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

class RoutineWorkTest : public ::testing::Test {
 protected:
    using Names = std::multiset<std::string>;

    RoutineWorkTest() { EXPECT_TRUE(client_.register_node()); }

    static std::vector<model::Allocation> wanted_on(FakeClient& client, const std::string& prefix) {
        advance(3 * kSecond);
        auto allocs = client.allocs();
        std::erase_if(allocs, [&](const auto& one) {
            return !one.name().starts_with(prefix) || one.desired_status() != "run";
        });
        return allocs;
    }
    void deploy(const model::Job& job) {
        run(*server_, job);
        ASSERT_TRUE(client_.report_healthy(wanted_on(client_, job.id())));
        advance(kMinute);
    }
    static model::Job changed(model::Job job) {
        (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RELEASE"] += "1";
        return job;
    }
    Names stopped() {
        advance(3 * kSecond);
        Names names;
        for (const auto& alloc : client_.allocs())
            if (alloc.desired_status() != "run") names.insert(alloc.name());
        return names;
    }
    Problem problem(const std::string& kind) {
        const auto response = ask<ProblemsResponse>(server_->port(), "ClusterHealth.Problems", ListRequest());
        for (const auto& one : response.list().problems())
            if (one.kind() == kind) return one;
        return {};
    }

    std::unique_ptr<Server> server_ =
        start(options("", [](auto& config) { config.mutable_server()->set_heartbeat_grace(kHour); }));
    FakeClient client_{server_->port()};
};

TEST_F(RoutineWorkTest, AnUpdateReplacesBrokenReplicasFirst) {
    const auto web = service_job("web", 4);
    deploy(web);
    for (const char* name : {"web.g[1]", "web.g[2]", "web.g[3]"})
        ASSERT_TRUE(client_.report(wanted_on(client_, name), "pending"));
    advance(kSecond);
    run(*server_, changed(web));
    advance(2 * kMinute);
    EXPECT_EQ(stopped(), Names{"web.g[1]"});
    EXPECT_NE(problem("update-waiting").description().find("It fails at"), std::string::npos);
    ASSERT_TRUE(client_.report_healthy(of_version(client_, 1)));
    EXPECT_EQ(stopped(), (Names{"web.g[1]", "web.g[2]", "web.g[3]"}));
}

TEST_F(RoutineWorkTest, AnOutageDoesNotLetAnUnprovenVersionSpread) {
    auto web = service_job("web", 3);
    deploy(web);
    const auto old = wanted_on(client_, "web");
    web = changed(web);
    run(*server_, web);
    ASSERT_EQ(stopped(), Names{"web.g[0]"});
    ASSERT_TRUE(client_.report(old, "pending"));
    EXPECT_EQ(stopped(), Names{"web.g[0]"});
    web.mutable_task_groups(0)->set_count(4);
    run(*server_, web);
    EXPECT_EQ(stopped(), Names{"web.g[0]"});
    EXPECT_EQ(wanted_on(client_, "web").size(), 4u);
}

TEST_F(RoutineWorkTest, AnUnprovenSystemJobReplacesOneStoppedReplica) {
    FakeClient other(server_->port());
    ASSERT_TRUE(other.register_node());
    auto proxy = testing::job("proxy", "system", 1);
    proxy.mutable_task_groups(0)->mutable_update()->set_max_parallel(1);
    deploy(proxy);
    ASSERT_TRUE(other.report_healthy(wanted_on(other, "proxy")));
    for (auto* client : {&client_, &other})
        ASSERT_TRUE(client->report(wanted_on(*client, "proxy"), "pending"));
    run(*server_, changed(proxy));
    advance(kMinute);
    EXPECT_EQ(allocs_of(*server_, "proxy").size(), 3u);
}

// Replicas that need their peers would otherwise never become healthy.
TEST_F(RoutineWorkTest, ACorrectedVersionReplacesAllFailedReplicas) {
    const auto web = service_job("web", 3);
    run(*server_, web);
    ASSERT_TRUE(client_.report_healthy(wanted_on(client_, "web.g[0]"), false));
    ASSERT_TRUE(client_.report(wanted_on(client_, "web"), "pending"));
    run(*server_, changed(web));
    EXPECT_EQ(stopped().size(), 3u);
}

TEST_F(RoutineWorkTest, ASecondUnprovenVersionReplacesOnlyTheFirst) {
    const auto web = service_job("web", 3);
    deploy(web);
    const auto old = wanted_on(client_, "web");
    run(*server_, changed(web));
    ASSERT_EQ(stopped(), Names{"web.g[0]"});
    ASSERT_TRUE(client_.report(old, "pending"));
    run(*server_, changed(changed(web)));
    EXPECT_EQ(stopped(), (Names{"web.g[0]", "web.g[0]"}));
}

TEST_F(RoutineWorkTest, ASmallerVersionFreesCapacityOnlyOnceItIsHealthy) {
    const auto sized = [&](model::Job job, int64_t percent) {
        job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(
            client_.node.node_resources().memory().memory_mb() * percent / 100);
        return job;
    };
    deploy(sized(service_job("web", 1), 80));
    run(*server_, sized(testing::job("work", "batch", 1), 50));
    for (const int64_t percent : {10, 20}) {
        const auto old = wanted_on(client_, "web");
        run(*server_, sized(service_job("web", 1), percent));
        EXPECT_EQ(wanted_on(client_, "work").size(), 0u);
        ASSERT_TRUE(client_.report(old, "complete"));
        if (percent == 10) advance(11 * kMinute);  // the update fails
        EXPECT_EQ(wanted_on(client_, "work").size(), 0u);
    }
    ASSERT_TRUE(client_.report_healthy(wanted_on(client_, "web")));
    EXPECT_EQ(wanted_on(client_, "work").size(), 1u);
}

TEST_F(RoutineWorkTest, AReplicaWhoseTemplateFailsCannotMove) {
    deploy(service_job("web", 1));
    FakeClient other(server_->port());
    ASSERT_TRUE(other.register_node());
    NodeUpdateAllocsRequest report;
    report.set_node_id(client_.node.id());
    report.set_secret_id(client_.node.secret_id());
    auto& alloc = *report.add_allocs();
    alloc.set_id(wanted_on(client_, "web").at(0).id());
    alloc.set_client_status("running");
    auto& task = (*alloc.mutable_task_states())["t"];
    task.set_state("running");
    (*task.add_events()->mutable_details())[std::string(model::kTemplateFailing)] = "local/config";
    ask<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", report);
    DrainPlanRequest dry_run;
    dry_run.set_id(client_.node.id());
    EXPECT_EQ(ask<DrainPlanResponse>(server_->port(), "Drains.Plan", dry_run).plan().allocations(0).action(),
              "cannot-move");
}

TEST_F(RoutineWorkTest, ASystemJobSurvivesAMisspelledVolume) {
    auto proxy = testing::job("proxy", "system", 1);
    proxy.mutable_task_groups(0)->mutable_update()->set_max_parallel(1);
    deploy(proxy);
    auto& volume = (*proxy.mutable_task_groups(0)->mutable_volumes())["certs"];
    volume.set_type("host");
    volume.set_source("cetrs");
    run(*server_, proxy);
    advance(11 * kMinute);
    EXPECT_EQ(stopped(), Names());
    EXPECT_EQ(latest_deployment(*server_, "proxy").status(), "failed");
}

TEST_F(RoutineWorkTest, ADrainStopsWhatCannotMoveLast) {
    auto db = service_job("db", 1);
    auto& pinned = *db.add_constraints();
    pinned.set_l_target("${node.unique.id}");
    pinned.set_operand("=");
    pinned.set_r_target(client_.node.id());
    deploy(db);
    deploy(service_job("web", 1));
    FakeClient other(server_->port());
    ASSERT_TRUE(other.register_node());
    DrainPlanRequest dry_run;
    dry_run.set_id(client_.node.id());
    const auto plan = ask<DrainPlanResponse>(server_->port(), "Drains.Plan", dry_run).plan();
    ASSERT_EQ(plan.allocations_size(), 2);
    EXPECT_EQ(plan.allocations(0).action(), "cannot-move");
    EXPECT_EQ(plan.allocations(1).action(), "move");

    const auto web = wanted_on(client_, "web");
    NodeUpdateDrainRequest drain;
    drain.set_node_id(client_.node.id());
    drain.mutable_drain_spec()->set_deadline(kHour);
    ask<NodeUpdateResponse>(server_->port(), "Node.UpdateDrain", drain);
    const auto moved = wanted_on(other, "web");
    ASSERT_TRUE(client_.report(web, "complete"));
    EXPECT_EQ(stopped(), Names{"web.g[0]"});
    ASSERT_TRUE(other.report_healthy(moved));
    EXPECT_EQ(stopped(), (Names{"db.g[0]", "web.g[0]"}));
    EXPECT_EQ(problem("service-down").subject(), "db");
    EXPECT_EQ(problem("service-down").severity(), "critical");
    EXPECT_EQ(problem("job-blocked").subject(), "db");
}

TEST_F(RoutineWorkTest, AServiceThatHasNeverServedIsNotDown) {
    run(*server_, service_job("web", 1));
    advance(2 * kMinute);
    EXPECT_EQ(problem("service-down").kind(), "");
}

TEST_F(RoutineWorkTest, TheOldVersionIsScaledAndRescheduledWhileAnUpdateWaits) {
    auto web = service_job("web", 1);
    deploy(web);
    run(*server_, testing::job("migrate", "batch", 1));
    web.add_dependencies()->set_job_id("migrate");
    run(*server_, changed(web));
    JobScaleRequest scale;
    scale.set_job_id("web");
    scale.set_count(2);
    (*scale.mutable_target())["Group"] = "g";
    ask<JobRegisterResponse>(server_->port(), "Scaling.Scale", scale);
    ASSERT_TRUE(client_.report(wanted_on(client_, "web.g[0]"), "failed"));
    advance(kMinute);
    const auto old = wanted_on(client_, "web");
    ASSERT_EQ(old.size(), 2u);
    for (const auto& alloc : old) EXPECT_EQ(alloc.job().version(), 0u);
    EXPECT_EQ(allocs_of(*server_, "web").size(), 3u);
    EXPECT_EQ(problem("dependency-waiting").subject(), "web");

    ASSERT_TRUE(client_.report_healthy(old));
    ASSERT_TRUE(client_.report(wanted_on(client_, "migrate"), "complete"));
    EXPECT_EQ(of_version(client_, 2).size(), 1u);
}

TEST_F(RoutineWorkTest, AFailedMigrationPreventsNeitherAStartNorARevert) {
    auto migrate = testing::job("migrate", "batch", 1);
    migrate.mutable_task_groups(0)->mutable_reschedule_policy()->set_attempts(0);
    run(*server_, migrate);
    ASSERT_TRUE(client_.report(wanted_on(client_, "migrate"), "complete"));
    auto web = service_job("web", 1);
    web.add_dependencies()->set_job_id("migrate");
    deploy(web);
    run(*server_, changed(migrate));
    ASSERT_TRUE(client_.report(of_version(client_, 1), "failed"));
    web = changed(web);
    for (const bool stop : {false, true, false}) {
        web.set_stop(stop);
        run(*server_, web);
        ASSERT_EQ(wanted_on(client_, "web").size(), stop ? 0u : 1u);
    }
    EXPECT_EQ(wanted_on(client_, "web")[0].job().version(), 0u);
    EXPECT_EQ(problem("dependency-failed").subject(), "web");
    JobRevertRequest revert;
    revert.set_job_id("web");
    ask<JobRegisterResponse>(server_->port(), "Job.Revert", revert);
    EXPECT_EQ(wanted_on(client_, "web").at(0).job().version(), 4u);
}

TEST_F(RoutineWorkTest, HealthSaysThatARunNeverFits) {
    auto huge = testing::job("huge", "batch", 1);
    huge.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(100'000'000);
    run(*server_, huge);
    advance(kSecond);
    EXPECT_NE(problem("job-blocked").description().find("Waiting will not help"), std::string::npos);
}

}  // namespace

}  // namespace drover::server
