// SPDX-License-Identifier: Apache-2.0
// Tests scaling a task group through the API, as an autoscaler does.
#include <gtest/gtest.h>

#include "proto/cluster/scaling.pb.h"
#include "server-lite/server.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace testing;

Result<cluster::JobRegisterResponse> scale_to(Server& server, std::optional<int64_t> count,
                                              const std::string& group = "g") {
    cluster::JobScaleRequest request;
    request.set_job_id("web");
    (*request.mutable_target())["Group"] = group;
    request.set_message("busy");
    if (count) request.set_count(*count);
    return call_rpc<cluster::JobRegisterResponse>(server.port(), "Scaling.Scale", request);
}

cluster::TaskGroupScaleStatus scale_of(Server& server) {
    cluster::JobGetRequest request;
    request.set_job_id("web");
    const auto status = ask<cluster::JobScaleStatusResponse>(server.port(), "Scaling.Status", request);
    return status.task_groups().contains("g") ? status.task_groups().at("g")
                                              : cluster::TaskGroupScaleStatus();
}

TEST(Server, ScalesAGroupWithinItsBounds) {
    TempDir dir;
    {
        auto server = start(dir.path);
        FakeClient client(server->port());
        ASSERT_TRUE(client.register_node());
        auto job = testing::service_job("web", 1);
        job.mutable_task_groups(0)->mutable_scaling()->set_min(1);
        job.mutable_task_groups(0)->mutable_scaling()->set_max(3);
        run(*server, job);
        const auto first = client.wait_for_allocs(1);
        ASSERT_TRUE(client.report_healthy(first));
        ASSERT_TRUE(eventually([&] { return latest_deployment(*server, "web").status() == "successful"; }));

        EXPECT_EQ(scale_to(*server, 4).error().message(),
                  "group count was greater than scaling policy maximum: 4 > 3");
        EXPECT_EQ(scale_to(*server, 0).error().message(),
                  "group count was less than scaling policy minimum: 0 < 1");
        EXPECT_EQ(scale_to(*server, 2, "other").error().message(),
                  "task group \"other\" specified for scaling does not exist in job");
        const auto scaled = scale_to(*server, 2);
        ASSERT_TRUE(scaled) << scaled.error().message();
        EXPECT_FALSE(scaled->eval_id().empty());
        EXPECT_EQ(client.wait_for_allocs(2).size(), 2u);
        ASSERT_TRUE(scale_to(*server, std::nullopt)) << "only an event";
    }
    auto server = start(dir.path);
    const auto status = scale_of(*server);
    EXPECT_EQ(status.desired(), 2);
    EXPECT_EQ(status.placed(), 2);
    ASSERT_EQ(status.events_size(), 2);
    EXPECT_FALSE(status.events(0).has_count());
    EXPECT_EQ(status.events(1).count(), 2);
    EXPECT_EQ(status.events(1).previous_count(), 1);
}

}  // namespace
}  // namespace drover::server
