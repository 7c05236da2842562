// SPDX-License-Identifier: Apache-2.0
#include "server-lite/diagnosis/unmet.h"

#include <gtest/gtest.h>

#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/place/shortage.h"

namespace drover::server {
namespace {

class UnmetTest : public ::testing::Test {
 protected:
    UnmetTest() {
        node_.set_id("n");
        node_.set_datacenter("eu-1");
        node_.set_name("h1");
        driver().set_detected(true);
        driver().set_healthy(true);
        node_.mutable_host_volumes()->insert({"data", {}});
        auto& device = *node_.mutable_node_resources()->add_devices();
        device.set_vendor("acme");
        device.set_type("gpu");
        device.set_name("x1");
        for (const char* id : {"0", "1"}) device.add_instances()->set_id(id);

        job_.add_datacenters("eu-*");
        auto& group = *job_.add_task_groups();
        group.set_name("g");
        task_ = group.add_tasks();
        task_->set_name("t");
        task_->set_driver("exec");
        task_->mutable_resources()->set_memory_mb(64);
    }
    std::vector<std::string> notes(bool with_node = true) {
        State state;
        state.config_rows.put(std::make_shared<const model::SchedulerConfiguration>(config_));
        if (with_node) state.nodes.put(std::make_shared<const model::Node>(node_));
        for (const auto& other : other_nodes_) state.nodes.put(std::make_shared<const model::Node>(other));
        std::vector<std::string> out;
        note_unmet_requirements(state, job_, /*reads_nodes=*/true, out);
        return out;
    }
    std::string note() {
        const auto all = notes();
        EXPECT_EQ(all.size(), 1u);
        return all.empty() ? "" : all[0];
    }
    model::DriverInfo& driver() { return (*node_.mutable_drivers())["exec"]; }
    model::RequestedDevice& device(const char* name) {
        auto& device = *task_->mutable_resources()->add_devices();
        device.set_name(name);
        return device;
    }

    model::SchedulerConfiguration config_;
    model::Node node_;
    std::vector<model::Node> other_nodes_;
    model::Job job_;
    model::Task* task_;
};

TEST_F(UnmetTest, NoWarningIfRequirementsAreMet) {
    auto& volume = (*job_.mutable_task_groups(0)->mutable_volumes())["v"];
    volume.set_type("host");
    volume.set_source("data");
    device("gpu").set_count(2);
    EXPECT_TRUE(notes().empty());
}

TEST_F(UnmetTest, NamesWhatIsMissingAndTheAlternatives) {
    job_.set_datacenters(0, "us-1");
    EXPECT_EQ(note(), "no node is in the job's datacenters (us-1); available: eu-1");
    EXPECT_TRUE(notes(false).empty()) << "the nodes are yet to come";
    job_.set_datacenters(0, "*");
    task_->set_driver("java");
    (*node_.mutable_drivers())["qemu"].set_detected(false);
    EXPECT_EQ(note(), "group \"g\": task \"t\": no node has the driver \"java\"; available: exec");
    task_->set_driver("exec");
    auto& volume = (*job_.mutable_task_groups(0)->mutable_volumes())["v"];
    volume.set_type("host");
    volume.set_source("dta");
    EXPECT_EQ(note(), "group \"g\": no node has the host volume \"dta\"; available: data");
    job_.mutable_task_groups(0)->clear_volumes();
    device("fpga");
    EXPECT_EQ(note(), "group \"g\": task \"t\": no node has the device \"fpga\"; available: acme/gpu/x1");
}

TEST_F(UnmetTest, WarnsIfADriverIsUnhealthyOnEveryNode) {
    auto healthy = node_;
    healthy.set_id("other");
    driver().set_healthy(false);
    driver().set_health_description("cgroups are not mounted");
    EXPECT_EQ(note(),
              R"(driver "exec" is unhealthy on every node that has it (node "h1": cgroups are not mounted))");
    other_nodes_ = {healthy};
    EXPECT_TRUE(notes().empty());
    other_nodes_[0].set_status("down");
    EXPECT_EQ(notes().size(), 1u);
}

TEST_F(UnmetTest, PlacementExplainsAnUnhealthyDriverUnderNomadsLabel) {
    driver().set_healthy(false);
    driver().set_health_description("cgroups are not mounted");
    GroupFeasibility feasibility(job_, job_.task_groups(0));
    const std::string reason = feasibility.reason(node_);
    EXPECT_EQ(reason, "missing drivers");
    Shortages lacking;
    feasibility.explain(reason, node_, lacking);
    model::AllocationMetric metric;
    lacking.put(metric);
    ASSERT_EQ(metric.shortages_size(), 1);
    EXPECT_EQ(metric.shortages(0).what(), "driver exec");
    EXPECT_EQ(metric.shortages(0).found(0), "unhealthy: cgroups are not mounted");
}

TEST_F(UnmetTest, NamesTheSizesOfValidSets) {
    auto& both = *node_.mutable_node_resources()->mutable_devices(0)->mutable_valid_sets()->add_listed();
    for (const char* id : {"0", "1"}) both.add_values(id);
    device("gpu").set_count(1);
    EXPECT_EQ(note(),
              R"(group "g": task "t": requests 1 of device "gpu", but acme/gpu/x1 works only in sets of 2)");
}

TEST_F(UnmetTest, ExplainsUnsatisfiableDeviceRequests) {
    auto& request = device("gpu");
    request.set_count(3);
    EXPECT_EQ(note(),
              "group \"g\": task \"t\": requests 3 of device \"gpu\", which must be of one model, but a "
              "node has at most 2 (acme/gpu/x1)");
    request.set_count(1);
    auto& constraint = *request.add_constraints();
    constraint.set_l_target("${device.model}");
    constraint.set_operand("=");
    constraint.set_r_target("x2");
    EXPECT_NE(note().find("constraints"), std::string::npos);
}

TEST_F(UnmetTest, WarnsAboutDisabledFeatures) {
    task_->mutable_resources()->set_memory_max_mb(200);
    EXPECT_NE(note().find("memory_max has no effect, so the limit is memory (64 MB)"), std::string::npos);
    config_.set_memory_oversubscription_enabled(true);
    EXPECT_TRUE(notes().empty());
    config_.set_pause_eval_broker(true);
    EXPECT_NE(note().find("paused"), std::string::npos);
}

}  // namespace
}  // namespace drover::server
