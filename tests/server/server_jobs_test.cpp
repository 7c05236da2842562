// SPDX-License-Identifier: Apache-2.0
// Tests job validation and the allowed job updates on a whole server.
#include <gtest/gtest.h>

#include "base/clock.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/server.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

TEST(ServerJobs, RefusesTimeZonesThatDoNotExist) {
    auto server = start();
    JobRegisterRequest request;
    *request.mutable_job() = testing::batch_job("nightly", 1);
    auto& periodic = *request.mutable_job()->mutable_periodic();
    periodic.add_specs("@daily");
    for (const char* bad : {"Mars/Olympus", "Europe", "../zoneinfo/UTC"}) {
        periodic.set_time_zone(bad);
        auto refused = call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request);
        EXPECT_FALSE(refused) << bad;
    }
    periodic.set_time_zone("UTC");
    ask<JobRegisterResponse>(server->port(), "Job.Register", request);
}

TEST(ServerJobs, RevertsAPeriodicJobWithoutLaunchingIt) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::batch_job("nightly", 1);
    job.mutable_periodic()->set_enabled(true);
    job.mutable_periodic()->set_spec_type("cron");
    job.mutable_periodic()->set_spec("0 0 1 1 *");
    run(*server, job);
    job.set_priority(70);
    run(*server, job);
    JobRevertRequest revert;
    revert.set_job_id("nightly");
    const auto reverted = ask<JobRegisterResponse>(server->port(), "Job.Revert", revert);
    EXPECT_EQ(get_job(*server, "nightly").version(), 2u);
    EXPECT_EQ(reverted.eval_id(), "");
}

TEST(ServerJobs, ARunningJobCannotBecomeParameterized) {
    auto server = start();
    auto job = testing::batch_job("tool", 1);
    run(*server, job);
    JobRegisterRequest request;
    *request.mutable_job() = job;
    request.mutable_job()->mutable_parameterized_job()->set_payload("optional");
    const auto refused = call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "cannot update non-parameterized job to being parameterized");
    // A stopped job may become parameterized. Once it is active again, reverting to the non-parameterized
    // version is rejected.
    JobDeregisterRequest stop;
    stop.set_job_id("tool");
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop);
    ask<JobRegisterResponse>(server->port(), "Job.Register", request);
    JobRevertRequest revert;
    revert.set_job_id("tool");
    EXPECT_FALSE(call_rpc<JobRegisterResponse>(server->port(), "Job.Revert", revert));
}

TEST(ServerJobs, KeepTheirTypeAlsoWhileStopped) {
    auto server = start();
    run(*server, testing::batch_job("tool", 1));
    JobDeregisterRequest stop;
    stop.set_job_id("tool");
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop);
    JobRegisterRequest request;
    *request.mutable_job() = testing::service_job("tool", 1);
    EXPECT_FALSE(call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request));
    stop.set_purge(true);
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop);
    EXPECT_TRUE(call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request));
}

// Nomad API client libraries dereference these fields without a null check.
TEST(ServerJobs, IncludeFieldsThatApiClientsDereference) {
    auto server = start();
    run(*server, testing::batch_job("tool", 1));
    EXPECT_TRUE(get_job(*server, "tool").has_update());
    const auto listed = ask<JobListResponse>(server->port(), "Job.List", ListRequest());
    ASSERT_EQ(listed.jobs_size(), 1);
    EXPECT_TRUE(listed.jobs(0).job_summary().has_children());
}

TEST(ServerJobs, WarnOfUnmetRequirementsAndDisabledFeatures) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    JobPlanRequest plan;
    auto& job = *plan.mutable_job();
    job = testing::batch_job("far", 1);
    job.set_datacenters(0, "us-1");
    job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_max_mb(200);
    const auto planned = ask<JobPlanResponse>(server->port(), "Job.Plan", plan);
    for (const std::string& warnings : {planned.warnings(), run(*server, job).warnings()}) {
        EXPECT_NE(warnings.find("no node is in the job's datacenters (us-1); available: dc1"),
                  std::string::npos)
            << warnings;
        EXPECT_NE(warnings.find("memory_max has no effect"), std::string::npos) << warnings;
    }
}

TEST(ServerJobs, GetDevicesRegardlessOfRequestOrder) {
    auto server = start();
    FakeClient client(server->port());
    for (const char* name : {"a", "b"}) {
        auto& device = *client.node.mutable_node_resources()->add_devices();
        device.set_vendor("acme");
        device.set_type("gpu");
        device.set_name(name);
        for (const char* id : {"0", "1"}) {
            auto& instance = *device.add_instances();
            instance.set_id(std::string(name) + id);
            instance.set_healthy(true);
        }
    }
    ASSERT_TRUE(client.register_node());
    for (const auto& [first, second] : {std::pair("gpu", "acme/gpu/a"), std::pair("acme/gpu/a", "gpu")}) {
        JobPlanRequest plan;
        *plan.mutable_job() = testing::batch_job("render", 1);
        auto& group = *plan.mutable_job()->mutable_task_groups(0);
        *group.add_tasks() = group.tasks(0);
        group.mutable_tasks(1)->set_name("u");
        for (int i = 0; i < 2; ++i) {
            auto& device = *group.mutable_tasks(i)->mutable_resources()->add_devices();
            device.set_name(i == 0 ? first : second);
            device.set_count(2);
        }
        const auto planned = ask<JobPlanResponse>(server->port(), "Job.Plan", plan);
        EXPECT_TRUE(planned.failed_tg_allocs().empty()) << first << " before " << second;
    }
}

TEST(ServerJobs, MayHaveLongIds) {
    auto server = start();
    const std::string id(1000, 'j');
    run(*server, testing::batch_job(id, 1));
    EXPECT_EQ(get_job(*server, id).id(), id);
}

TEST(ServerJobs, PlansPeriodicAndParameterizedJobsAsIfOneWereLaunched) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    JobPlanRequest plan;
    plan.set_diff(true);
    auto& job = *plan.mutable_job();
    job = testing::batch_job("nightly", 1);
    job.mutable_periodic()->add_specs("@daily");
    auto planned = ask<JobPlanResponse>(server->port(), "Job.Plan", plan);
    EXPECT_EQ(planned.annotations().desired_tg_updates().at("g").place(), 1u);
    EXPECT_EQ(planned.diff().task_groups(0).updates().at("create"), 1u);
    job.clear_periodic();
    job.mutable_parameterized_job()->set_payload("optional");
    planned = ask<JobPlanResponse>(server->port(), "Job.Plan", plan);
    EXPECT_EQ(planned.annotations().desired_tg_updates().at("g").place(), 1u);
}

}  // namespace
}  // namespace drover::server
