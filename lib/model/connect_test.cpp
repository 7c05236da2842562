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

// Returns the warnings for a job whose only service has the `connect` block and a check on `port`.
std::string warnings_for_check_port(const std::string& mode, const std::string& connect,
                                    const std::string& port) {
    Job job;
    EXPECT_TRUE(json::decode(R"({"ID":"j","TaskGroups":[{"Name":"g","ShutdownDelay":1,
        "Networks":[{"DynamicPorts":[{"Label":"wan"}]}],
        "Services":[{"Name":"${TASKGROUP}-s","Checks":[{"Type":"tcp"}],"Connect":)" +
                                 connect + R"(}],"Tasks":[{"Name":"t","Driver":"docker"}]}]})",
                             job));
    auto& group = *job.mutable_task_groups(0);
    group.mutable_networks(0)->set_mode(mode);
    group.mutable_services(0)->mutable_checks(0)->set_port_label(port);
    return format_warnings(job_warnings(job));
}

TEST(Connect, WarnsOnlyAboutPortsThatTheServersDoNotAdd) {
    const std::string mesh = R"({"Gateway":{"Mesh":{}}})";
    const std::string terminating = R"({"Gateway":{"Terminating":{"Services":[{"Name":"db"}]}}})";
    const std::string sidecar = R"({"SidecarService":{}})";
    EXPECT_EQ(warnings_for_check_port("bridge", mesh, "connect-mesh-g-s-lan"), "");
    EXPECT_EQ(warnings_for_check_port("bridge", terminating, "connect-terminating-g-s"), "");
    EXPECT_EQ(warnings_for_check_port("bridge", sidecar, "connect-proxy-g-s"), "");

    const auto warns = [](const std::string& mode, const std::string& connect, const std::string& port) {
        return warnings_for_check_port(mode, connect, port).find('"' + port + '"') != std::string::npos;
    };
    EXPECT_TRUE(warns("bridge", mesh, "connect-mesh-other-lan"));
    EXPECT_TRUE(warns("host", mesh, "connect-mesh-g-s-lan"));
    EXPECT_TRUE(warns("bridge", R"({"SidecarService":{"Port":"wan"}})", "connect-proxy-g-s"));
}

}  // namespace
}  // namespace drover::model
