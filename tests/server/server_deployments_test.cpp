// SPDX-License-Identifier: Apache-2.0
// Deployments of a whole server: steps as health comes, health told by an operator, and the way back.
#include <gtest/gtest.h>

#include "base/clock.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/server.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

TEST(Server, RollsOutInStepsAsHealthComes) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::service_job("web", 3);
    job.mutable_task_groups(0)->mutable_update()->set_max_parallel(1);
    run(*server, job);
    auto first = client.wait_for_allocs(3);
    ASSERT_TRUE(client.report_healthy(first));
    auto latest = [&] { return latest_deployment(*server, "web"); };
    ASSERT_TRUE(eventually([&] { return latest().status() == "successful"; })) << latest().DebugString();
    EXPECT_TRUE(get_job(*server, "web").stable());

    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["NEW"] = "1";
    run(*server, job);
    for (size_t step = 1; step <= 3; ++step) {
        ASSERT_TRUE(client.wait_until([&](const auto& all) { return all.size() == 3 + step; }))
            << "step " << step;
        EXPECT_EQ(client.allocs().size(), 3 + step) << "one at a time";
        std::vector<model::Allocation> fresh, old;
        for (const auto& alloc : client.allocs())
            (alloc.desired_status() == "run" && alloc.job().version() == 1 ? fresh : old).push_back(alloc);
        EXPECT_EQ(fresh.size(), step);
        std::vector<model::Allocation> stopped;
        for (const auto& alloc : old)
            if (alloc.desired_status() == "stop") stopped.push_back(alloc);
        ASSERT_TRUE(client.report(stopped, "complete"));
        ASSERT_TRUE(client.report_healthy(fresh));
    }
    EXPECT_TRUE(eventually([&] { return latest().status() == "successful" && latest().job_version() == 1; }))
        << latest().DebugString();
}

// What became healthy while the server was away, the clients tell after its start.
TEST(Server, GivesClientsTimeToTellOfARolloutAfterAStart) {
    TempDir dir;
    model::Node node;
    int64_t deadline = 0;
    {
        auto server = start(dir.path);
        FakeClient client(server->port());
        node = client.node;
        ASSERT_TRUE(client.register_node());
        auto job = testing::service_job("web", 1);
        job.mutable_task_groups(0)->mutable_update()->set_max_parallel(1);
        job.mutable_task_groups(0)->mutable_tasks(0)->set_kill_timeout(kSecond / 10);
        job.mutable_task_groups(0)->mutable_update()->set_min_healthy_time(0);
        job.mutable_task_groups(0)->mutable_update()->set_healthy_deadline(kSecond / 2);
        job.mutable_task_groups(0)->mutable_update()->set_progress_deadline(5 * kSecond);
        run(*server, job);
        ASSERT_EQ(client.wait_for_allocs(1).size(), 1u);
        deadline = latest_deployment(*server, "web").task_groups().at("g").require_progress_by();
    }
    advance(deadline + 1 - runtime().unix_now());
    auto server = start(dir.path);
    FakeClient client(server->port());
    client.node = node;
    ASSERT_TRUE(client.register_node());
    ASSERT_TRUE(client.report_healthy(client.wait_for_allocs(1)));
    EXPECT_TRUE(eventually([&] { return latest_deployment(*server, "web").status() == "successful"; }))
        << latest_deployment(*server, "web").DebugString();
}

TEST(Server, RollsASystemJobFromNodeToNode) {
    auto server = start();
    FakeClient one(server->port()), other(server->port());
    ASSERT_TRUE(one.register_node());
    ASSERT_TRUE(other.register_node());
    auto job = testing::service_job("everywhere", 1);
    job.set_type("system");
    run(*server, job);
    for (auto* client : {&one, &other}) ASSERT_TRUE(client->report_healthy(client->wait_for_allocs(1)));

    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["NEW"] = "1";
    run(*server, job);
    for (size_t step = 1; step <= 2; ++step) {
        ASSERT_TRUE(eventually([&] { return one.allocs().size() + other.allocs().size() == 2 + step; }))
            << "step " << step;
        EXPECT_EQ(allocs_of(*server, "everywhere").size(), 2 + step) << "one at a time";
        for (auto* client : {&one, &other}) ASSERT_TRUE(client->report_healthy(client->allocs()));
    }
    EXPECT_TRUE(eventually([&] {
        const auto latest = latest_deployment(*server, "everywhere");
        return latest.status() == "successful" && latest.job_version() == 1;
    }));
}

TEST(Server, TakesTheHealthOfAllocationsFromAnOperator) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::service_job("web", 1);
    job.mutable_task_groups(0)->mutable_update()->set_health_check("manual");
    for (const bool healthy : {true, false}) {
        job.set_priority(job.priority() + 1);
        (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["V"] = healthy ? "1" : "2";
        run(*server, job);
        model::Allocation placed;
        ASSERT_TRUE(client.wait_until([&](const auto& all) {
            for (const auto& alloc : all)
                if (alloc.job().version() == (healthy ? 0u : 1u)) placed = alloc;
            return !placed.id().empty();
        }));
        ASSERT_TRUE(client.report({placed}, "running"));
        DeploymentAllocHealthRequest found;
        found.set_deployment_id(placed.deployment_id());
        (healthy ? found.add_healthy() : found.add_unhealthy())->assign(placed.id());
        ask<DeploymentUpdateResponse>(server->port(), "Deployment.SetAllocHealth", found);
        const auto wanted = healthy ? "successful" : "failed";
        EXPECT_TRUE(eventually([&] {
            const auto latest = latest_deployment(*server, "web");
            return latest.id() == placed.deployment_id() && latest.status() == wanted;
        }));
    }
    const auto unknown = call_rpc<DeploymentUpdateResponse>(server->port(), "Deployment.SetAllocHealth",
                                                            DeploymentAllocHealthRequest());
    EXPECT_EQ(unknown.error().code(), Code::NotFound);
}

// Rolled back is what failed, never a version that was registered since then.
TEST(Server, RollsBackAFailedVersionAndNoOther) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::service_job("web", 1);
    auto& update = *job.mutable_task_groups(0)->mutable_update();
    update.set_max_parallel(1);
    update.set_auto_revert(true);
    update.set_progress_deadline(0);  // an unhealthy allocation fails the deployment at once
    run(*server, job);
    auto latest = [&] { return latest_deployment(*server, "web"); };
    ASSERT_TRUE(client.report_healthy(client.wait_for_allocs(1)));
    ASSERT_TRUE(eventually([&] { return latest().status() == "successful"; }));

    auto& env = *job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env();
    auto env_now = [&] {
        const auto found = get_job(*server, "web");
        const auto& now = found.task_groups(0).tasks(0).env();
        return now.contains("NEW") ? now.at("NEW") : "";
    };
    env["NEW"] = "1";
    run(*server, job);
    ASSERT_TRUE(client.report_healthy(of_version(client, 1), false));
    ASSERT_TRUE(eventually([&] { return get_job(*server, "web").version() == 2; }));
    EXPECT_EQ(env_now(), "") << "rolled back";
    ASSERT_TRUE(client.report_healthy(of_version(client, 2)));
    ASSERT_TRUE(eventually([&] { return latest().status() == "successful"; })) << latest().DebugString();

    env["NEW"] = "3";
    run(*server, job);
    const auto failing = of_version(client, 3);
    SetSchedulerConfigRequest pause;
    pause.mutable_config()->set_scheduler_algorithm("binpack");
    pause.mutable_config()->set_pause_eval_broker(true);
    ask<SetSchedulerConfigResponse>(server->port(), "Cluster.SetSchedulerConfig", pause);
    env["NEW"] = "4";
    run(*server, job);  // the scheduler does not know yet
    ASSERT_TRUE(client.report_healthy(failing, false));
    ASSERT_TRUE(eventually([&] { return latest().status() == "failed"; })) << latest().DebugString();
    EXPECT_EQ(get_job(*server, "web").version(), 4u);
    EXPECT_EQ(env_now(), "4");
}

// Its tasks go on restarting, so that it never fails by itself. The progress deadline is ten minutes away.
TEST(Server, FailsARolloutAsSoonAsNothingWillReplaceWhatIsUnhealthy) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::service_job("web", 1);
    auto& group = *job.mutable_task_groups(0);
    group.mutable_update()->set_auto_revert(true);
    group.mutable_reschedule_policy()->set_attempts(0);
    group.mutable_reschedule_policy()->set_unlimited(false);
    run(*server, job);
    ASSERT_TRUE(client.report_healthy(client.wait_for_allocs(1)));
    const auto latest = [&] { return latest_deployment(*server, "web"); };
    ASSERT_TRUE(eventually([&] { return latest().status() == "successful"; })) << latest().DebugString();

    (*group.mutable_tasks(0)->mutable_env())["NEW"] = "1";
    run(*server, job);
    const auto failing = of_version(client, 1);
    ASSERT_TRUE(client.report_healthy(failing, false));
    ASSERT_TRUE(eventually([&] { return get_job(*server, "web").version() == 2; })) << latest().DebugString();
    EXPECT_TRUE(get_job(*server, "web").task_groups(0).tasks(0).env().empty()) << "rolled back";
    DeploymentGetRequest request;
    request.set_deployment_id(failing[0].deployment_id());
    const auto failed = ask<DeploymentGetResponse>(server->port(), "Deployment.Get", request).deployment();
    EXPECT_EQ(failed.status_description(),
              "Failed due to unhealthy allocations - rolling back to job version 0");
}

TEST(Server, ProgressDeadlineEndsAnUpdateThatFitsNowhere) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::service_job("web", 1);
    auto& group = *job.mutable_task_groups(0);
    group.mutable_update()->set_auto_revert(true);
    group.mutable_update()->set_min_healthy_time(0);
    group.mutable_update()->set_healthy_deadline(kSecond);
    group.mutable_update()->set_progress_deadline(6 * kSecond);
    run(*server, job);
    ASSERT_TRUE(client.report_healthy(client.wait_for_allocs(1)));
    ASSERT_TRUE(eventually([&] { return get_job(*server, "web").stable(); }));

    job.clear_datacenters();
    job.add_datacenters("elsewhere");
    run(*server, job);
    job.set_id("first");
    run(*server, job);
    advance(5 * kSecond);
    EXPECT_EQ(latest_deployment(*server, "web").status(), "running");
    advance(2 * kSecond);
    EXPECT_EQ(get_job(*server, "web").version(), 2u) << latest_deployment(*server, "web").DebugString();
    EXPECT_EQ(latest_deployment(*server, "first").status(), "running") << "a new job waits for capacity";
}

// What is left of a list after a collection is older than what went; its index moves all the same.
TEST(Server, ListsMoveOnWhenSomethingIsRemovedFromThem) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::service_job("web", 1);
    job.mutable_task_groups(0)->mutable_update()->set_max_parallel(1);
    run(*server, job);
    const auto old = client.wait_for_allocs(1);
    ASSERT_TRUE(client.report_healthy(old));
    ASSERT_TRUE(eventually([&] { return latest_deployment(*server, "web").status() == "successful"; }));
    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["NEW"] = "1";
    run(*server, job);
    model::Allocation fresh;
    ASSERT_TRUE(client.wait_until([&](const auto& all) {
        for (const auto& alloc : all)
            if (alloc.id() != old[0].id()) fresh = alloc;
        return !fresh.id().empty();
    }));
    ASSERT_TRUE(client.report_healthy({fresh}));
    ASSERT_TRUE(eventually([&] {
        const auto latest = latest_deployment(*server, "web");
        return latest.status() == "successful" && latest.job_version() == 1;
    }));
    ASSERT_TRUE(client.report(old, "complete"));

    JobAllocationsRequest all_of_job;
    all_of_job.set_job_id("web");
    JobGetRequest of_job;
    of_job.set_job_id("web");
    EvalGetRequest of_eval;
    of_eval.set_eval_id(fresh.eval_id());
    DeploymentGetRequest of_deployment;
    of_deployment.set_deployment_id(fresh.deployment_id());
    NodeGetRequest of_node;
    of_node.set_node_id(client.node.id());
    auto indexes = [&] {
        auto& port = server->port();
        return std::map<std::string, uint64_t>{
            {"job allocs", ask<AllocListResponse>(port, "Job.Allocations", all_of_job).meta().index()},
            {"job evals", ask<EvalListResponse>(port, "Job.Evaluations", of_job).meta().index()},
            {"job deployments", ask<DeploymentListResponse>(port, "Job.Deployments", all_of_job).meta().index()},
            {"eval allocs", ask<AllocListResponse>(port, "Eval.Allocations", of_eval).meta().index()},
            {"deployment allocs", ask<AllocListResponse>(port, "Deployment.Allocations", of_deployment).meta().index()},
            {"node allocs", ask<AllocGetManyResponse>(port, "Node.Allocations", of_node).meta().index()}};
    };
    const auto before = indexes();
    ASSERT_TRUE(eventually([&] {
        ask<WriteMeta>(server->port(), "Cluster.GarbageCollect", StatusRequest());
        return allocs_of(*server, "web").size() == 1 &&
               ask<DeploymentListResponse>(server->port(), "Job.Deployments", all_of_job).deployments_size() == 1;
    }));
    for (const auto& [list, index] : indexes()) EXPECT_GT(index, before.at(list)) << list;
}

}  // namespace
}  // namespace drover::server
