// SPDX-License-Identifier: Apache-2.0
// Tests Connect jobs submitted as JSON. HCL cases are in tests/golden/jobspec/connect.txt.
#include <gtest/gtest.h>

#include "model/canonicalize.h"
#include "model/json/json.h"
#include "model/validate.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

TEST(Connect, AddsSidecarOnceAndConvertsDeprecatedFields) {
    Job job;
    ASSERT_TRUE(json::decode(R"({"ID":"j","TaskGroups":[{"Name":"g",
        "Networks":[{"Mode":"bridge","DynamicPorts":[{"Label":"m"}]}],
        "Services":[{"Name":"s","Connect":{"SidecarService":{"Proxy":{
            "ExposeConfig":{"Path":[{"Path":"/metrics","ListenerPort":"m"}]}}}}}],
        "Tasks":[{"Name":"t","Driver":"podman"}]}]})",
                             job));
    canonicalize(job);
    EXPECT_TRUE(validate(job));
    const auto& group = job.task_groups(0);
    ASSERT_EQ(group.tasks_size(), 2);
    EXPECT_EQ(group.tasks(1).driver(), "podman");
    const auto& paths = group.services(0).connect().sidecar_service().proxy().expose().paths();
    ASSERT_EQ(paths.size(), 1);
    EXPECT_EQ(paths[0].path(), "/metrics");
    auto again = job;
    canonicalize(again);
    EXPECT_EQ(json::encode(again), json::encode(job));
}

}  // namespace
}  // namespace drover::model
