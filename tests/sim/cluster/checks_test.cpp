// SPDX-License-Identifier: Apache-2.0
// Tests that each invariant check detects a violation. The invalid state comes from a plan that bypasses
// validation by the plan applier.
#include "tests/sim/cluster/checks.h"

#include <gtest/gtest.h>

#include "proto/raft/command.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/testing/testing.h"

namespace drover::server::sim {
namespace {

State state_with_twins() {
    std::array<cmd::Command, 3> commands;
    auto& node = *commands[0].mutable_node_upsert()->mutable_node() = testing::node("n1");
    auto& job = *commands[1].mutable_job_upsert()->mutable_job() = testing::service_job("web", 1);
    job.set_namespace_("default");
    auto& eval = *commands[1].mutable_job_upsert()->mutable_eval();
    eval.set_id("e1");
    eval.set_job_id("web");
    eval.set_status("pending");
    auto& plan = *commands[2].mutable_plan();
    plan.set_namespace_("default");
    plan.set_job_id("web");
    for (const auto* id : {"a1", "a2"}) {
        auto& alloc = *plan.add_placements();
        alloc.set_id(id);
        alloc.set_name("web.g[0]");
        alloc.set_node_id(node.id());
        alloc.set_desired_status("run");
        alloc.set_client_status("running");
        alloc.mutable_allocated_resources()->mutable_shared()->add_ports()->set_value(80);
        auto& task = (*alloc.mutable_allocated_resources()->mutable_tasks())["t"];
        task.mutable_cpu()->set_cpu_shares(600'000);
        task.mutable_cpu()->add_reserved_cores(1);
        task.add_devices()->add_device_ids("gpu-0");
    }
    State state;
    Changes unused;
    for (auto& command : commands) EXPECT_TRUE(apply_command(state, state.index + 1, command, unused));
    return state;
}

TEST(ClusterChecks, DetectEachViolation) {
    Checks checks;
    const auto state = state_with_twins();
    checks.check(state, 0);
    std::vector<std::string> expected = {"port 80 of n1 is given twice", "core 1 of n1 is given twice",
                                         "gpu-0 of n1 is given twice",
                                         "n1 is over its capacity: 1200000 MHz, 0 MB"};
    EXPECT_EQ(checks.findings(), expected);

    checks.check(state, kHour);
    checks.check({{.id = "a", .role = raft::Role::Leader, .term = 7},
                  {.id = "b", .role = raft::Role::Leader, .term = 7}});
    expected = {"evaluation e1 of web is pending for 1h0m0s", "web.g[0] runs twice for 1h0m0s",
                "term 7 has two leaders"};
    EXPECT_EQ(std::vector(checks.findings().end() - 3, checks.findings().end()), expected);
}

}  // namespace
}  // namespace drover::server::sim
