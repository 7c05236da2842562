// SPDX-License-Identifier: Apache-2.0
// Tests which plugin problems `health` lists, and which of their details a token sees.
#include "server-lite/endpoints/health/plugin_problems.h"

#include <gtest/gtest.h>

#include "server-lite/fsm/state_writer.h"

namespace drover::server {
namespace {

class PluginProblemsTest : public ::testing::Test {
 protected:
    using Reported = model::NodeReport::PluginProblem;

    PluginProblemsTest() {
        node_.set_id("n1");
        node_.set_status("ready");
        model::Allocation alloc;
        alloc.set_id("a1");
        alloc.set_node_id("n1");
        alloc.set_namespace_("red");
        alloc.set_job_id("web");
        Changes changes;
        StateWriter writer(state_, ++state_.index, 1, changes);
        writer.put_alloc(alloc, nullptr);
        writer.finish();
    }
    void report(Reported::Kind kind, const std::string& alloc_id = "a1") {
        auto& problem = *report_.add_plugin_problems();
        problem.set_kind(kind);
        problem.set_plugin("queue");
        problem.set_alloc_id(alloc_id);
        problem.set_task("server");
        problem.set_error("away");
    }
    ProblemVector seen_by(std::string_view readable) const {
        ProblemVector out;
        add_plugin_problems(
            state_, node_, report_, [readable](std::string_view ns) { return ns == readable; }, out);
        return out;
    }

    State state_;
    model::Node node_;
    model::NodeReport report_;
};

TEST_F(PluginProblemsTest, DetailsNeedAccessToTheNamespace) {
    report(Reported::TASK_UNREACHABLE);
    EXPECT_EQ(
        seen_by("red").at(0).description(),
        "Driver queue cannot tell whether task \"server\" in allocation a1 (red/web) runs. Error: away");
    EXPECT_EQ(seen_by("red").at(0).alloc_id(), "a1");
    EXPECT_EQ(seen_by("blue").at(0).description(), "Driver queue cannot tell whether a task runs.");
    EXPECT_EQ(seen_by("blue").at(0).alloc_id(), "");
}

TEST_F(PluginProblemsTest, DetailsOfAnUnknownAllocationNeedAccessToAllNamespaces) {
    report(Reported::TASK_ORPHANED, "gone");
    EXPECT_EQ(seen_by("red").at(0).description().find("away"), std::string::npos);
    EXPECT_NE(seen_by("*").at(0).description().find("allocation gone"), std::string::npos);
}

TEST_F(PluginProblemsTest, KnownKindsAreListedUpToALimit) {
    report(static_cast<Reported::Kind>(99));
    report(Reported::TASK_NOT_REMOVED);
    for (int i = 0; i < 100; ++i) report(Reported::DEVICE_NOT_RELEASED);
    const auto problems = seen_by("red");
    ASSERT_EQ(problems.size(), 63u);
    EXPECT_EQ(problems[0].kind(), "task-not-removed");
    EXPECT_NE(problems[0].description().find("drover alloc stop -force a1"), std::string::npos);
    EXPECT_EQ(problems[1].kind(), "device-not-released");
}

TEST_F(PluginProblemsTest, OnlyDetectedDriversOfReadyNodesCanBeUnhealthy) {
    auto& drivers = *node_.mutable_drivers();
    drivers["absent"].set_detected(false);
    drivers["good"].set_detected(true);
    drivers["good"].set_healthy(true);
    drivers["bad"].set_detected(true);
    drivers["bad"].set_health_description("no daemon");
    const auto problems = [this] {
        State state;
        state.nodes.put(std::make_shared<model::Node>(node_));
        return find_node_problems(state, {}, 0, [](std::string_view) { return true; });
    };
    const auto out = problems();
    node_.set_status("initializing");
    EXPECT_TRUE(problems().empty());
    ASSERT_EQ(out.size(), 1u);
    EXPECT_EQ(out[0].description(), "Driver bad takes no new tasks: no daemon");
}

}  // namespace
}  // namespace drover::server
