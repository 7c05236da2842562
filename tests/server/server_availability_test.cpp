// SPDX-License-Identifier: Apache-2.0
// Announced drains, short absences of nodes, and services that wait for capacity.
#include <gtest/gtest.h>

#include "model/node_faults.h"
#include "proto/cluster/health.pb.h"
#include "proto/cluster/queue.pb.h"
#include "proto/cluster/scaling.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

// Two nodes with four slots of memory each.
class AvailabilityTest : public ::testing::Test {
 protected:
    static constexpr int64_t kSlotMb = 1000;

    AvailabilityTest() {
        for (auto* node : {&a_, &b_}) {
            node->mutable_node_resources()->mutable_memory()->set_memory_mb(4 * kSlotMb);
            register_node(*node);
        }
    }

    std::unique_ptr<Server> start_server() const {
        return start(options(dir_.path, [](auto& config) {
            config.mutable_server()->set_heartbeat_grace(100 * kHour);
            config.mutable_server()->set_failover_heartbeat_ttl(100 * kHour);
        }));
    }
    void register_node(const model::Node& node) {
        NodeRegisterRequest request;
        *request.mutable_node() = node;
        EXPECT_TRUE(call_rpc<NodeHeartbeatResponse>(server_->port(), "Node.Register", request));
    }
    static int64_t now() { return simulation().unix_now(); }
    static model::Job work(const std::string& id, int64_t slots, int64_t limit, const char* type = "batch") {
        auto job = testing::job(id, type, std::max<int64_t>(1, slots / 4));
        auto& group = *job.mutable_task_groups(0);
        group.mutable_tasks(0)->mutable_resources()->set_memory_mb(std::min<int64_t>(slots, 4) * kSlotMb);
        if (limit > 0) group.set_max_run_duration(limit);
        if (slots > 4) group.set_gang("all");
        return job;
    }
    static model::Job service(const std::string& id, int64_t count, int64_t slots = 4) {
        auto job = work(id, slots, 0, "service");
        job.mutable_task_groups(0)->set_count(count);
        return job;
    }
    std::vector<model::AllocationListStub> live(const std::string& id) {
        advance(5 * kSecond);
        auto allocs = allocs_of(*server_, id);
        std::erase_if(allocs, [](const auto& one) {
            return one.desired_status() != "run" || one.client_status() == "complete";
        });
        return allocs;
    }
    // Returns the name of the job's node, or an empty string if it waits.
    std::string node_of(const std::string& id) {
        const auto allocs = live(id);
        return allocs.empty() ? "" : allocs[0].node_name();
    }
    std::string submit(const model::Job& job) {
        run(*server_, job);
        return node_of(job.id());
    }
    void report(const std::string& id, const char* status, std::optional<bool> healthy = {}) {
        const auto deployment = latest_deployment(*server_, id);
        for (const auto& alloc : live(id)) {
            if (alloc.deployment_status().has_healthy() && healthy) continue;
            const auto& node = alloc.node_id() == a_.id() ? a_ : b_;
            NodeUpdateAllocsRequest request;
            request.set_node_id(node.id());
            request.set_secret_id(node.secret_id());
            auto& update = *request.add_allocs();
            update.set_id(alloc.id());
            update.set_deployment_id(deployment.id());
            update.set_client_status(status);
            if (healthy) update.mutable_deployment_status()->set_healthy(*healthy);
            EXPECT_TRUE(call_rpc<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", request));
        }
        advance(5 * kSecond);
    }
    model::QueuedJob queued(const std::string& id) {
        advance(5 * kSecond);
        QueueRequest request;
        request.set_job_id(id);
        const auto response = ask<QueueResponse>(server_->port(), "Queue.List", request);
        return response.queue().jobs().empty() ? model::QueuedJob() : response.queue().jobs(0);
    }
    model::Node stored(const model::Node& node) {
        NodeGetRequest request;
        request.set_node_id(node.id());
        return ask<NodeGetResponse>(server_->port(), "Node.Get", request).node();
    }
    void set_eligible(const model::Node& node, bool eligible) {
        NodeUpdateEligibilityRequest request;
        request.set_node_id(node.id());
        request.set_eligibility(eligible ? "eligible" : "ineligible");
        EXPECT_TRUE(call_rpc<NodeUpdateResponse>(server_->port(), "Node.UpdateEligibility", request));
    }
    bool drain(const model::Node& node, int64_t start_at, int64_t length) {
        NodeUpdateDrainRequest request;
        request.set_node_id(node.id());
        request.mutable_drain_spec()->set_deadline(kMinute);
        request.set_start_at(start_at);
        request.set_duration(length);
        return call_rpc<NodeUpdateResponse>(server_->port(), "Node.UpdateDrain", request).has_value();
    }
    bool scale(const std::string& id, int64_t count) {
        JobScaleRequest request;
        request.set_job_id(id);
        (*request.mutable_target())["Group"] = "g";
        request.set_count(count);
        return call_rpc<JobRegisterResponse>(server_->port(), "Scaling.Scale", request).has_value();
    }
    std::string deployment_status(const std::string& id) { return latest_deployment(*server_, id).status(); }
    // Leaves a gang waiting for both nodes for an hour, and a long job behind it. Returns the empty node.
    const model::Node& reserve_both_nodes() {
        const auto busy = submit(work("running", 1, kHour));
        EXPECT_EQ(submit(work("gang", 8, kHour)), "");
        EXPECT_EQ(submit(work("trial", 1, 48 * kHour)), "");
        return busy == a_.name() ? b_ : a_;
    }

    const TempDir dir_;
    std::unique_ptr<Server> server_ = start_server();
    model::Node a_ = node("a"), b_ = node("b");
};

TEST_F(AvailabilityTest, AReplicaOfAProvenVersionWaitsForCapacity) {
    submit(work("batch", 4, 0));
    submit(service("web", 2));
    report("web", "running", true);
    advance(kHour);
    EXPECT_EQ(deployment_status("web"), "running");
    report("batch", "complete");
    ASSERT_EQ(live("web").size(), 2U);
    EXPECT_GT(latest_deployment(*server_, "web").task_groups().at("g").require_progress_by(), now());
    advance(9 * kMinute);
    report("web", "running", true);
    EXPECT_EQ(deployment_status("web"), "successful");
}

TEST_F(AvailabilityTest, AWaitForCapacityDoesNotBlockScaling) {
    submit(service("web", 2));
    report("web", "running", true);
    ASSERT_TRUE(scale("web", 3));
    report("web", "running", true);
    advance(kHour);
    EXPECT_EQ(deployment_status("web"), "running");
    EXPECT_TRUE(scale("web", 2));
}

TEST_F(AvailabilityTest, AReplicaThatDoesNotBecomeHealthyStillFailsItsDeployment) {
    submit(work("batch", 4, 0));
    submit(service("web", 3));
    report("web", "running", true);
    advance(kHour);
    report("batch", "complete");
    advance(11 * kMinute);
    EXPECT_EQ(deployment_status("web"), "failed");
}

TEST_F(AvailabilityTest, AnUnprovenUpdateThatFitsNowhereStillFails) {
    auto web = service("web", 1);
    submit(web);
    report("web", "running", true);
    web.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(5 * kSlotMb);
    submit(web);
    advance(11 * kMinute);
    EXPECT_EQ(deployment_status("web"), "failed");
}

TEST_F(AvailabilityTest, AReservationSurvivesAShortAbsence) {
    const auto& empty = reserve_both_nodes();
    const int64_t start = queued("gang").expected_start();
    set_eligible(empty, false);
    advance(14 * kMinute);
    EXPECT_EQ(queued("gang").reserved_nodes(), 2);
    EXPECT_EQ(queued("gang").expected_start(), start);
    set_eligible(empty, true);
    EXPECT_EQ(node_of("trial"), "");
    report("running", "complete");
    EXPECT_EQ(live("gang").size(), 2U);
}

TEST_F(AvailabilityTest, ANodeThatStaysAwayDoesNotIdleTheOthers) {
    const auto& empty = reserve_both_nodes();
    set_eligible(empty, false);
    advance(15 * kMinute);
    EXPECT_NE(node_of("trial"), "");
    EXPECT_EQ(queued("gang").reason(), "nodes");
    EXPECT_EQ(queued("gang").description(), "node " + empty.name() + " is ineligible");
}

TEST_F(AvailabilityTest, AReservationDoesNotMoveToANodeThatHasLeft) {
    set_eligible(b_, false);
    submit(work("running", 1, kHour));
    submit(work("large", 4, kHour));
    EXPECT_EQ(submit(work("trial", 1, 48 * kHour)), "");
}

TEST_F(AvailabilityTest, AReservationLastsUntilAnAnnouncedEnd) {
    const auto& empty = reserve_both_nodes();
    const int64_t end = now() + 2 * kHour;
    ASSERT_TRUE(drain(empty, 0, 2 * kHour));
    report("running", "complete");
    advance(kHour);
    EXPECT_EQ(queued("gang").expected_start() / kMinute, end / kMinute);
    EXPECT_EQ(queued("gang").reason(), "nodes");
    EXPECT_NE(submit(work("short", 1, 30 * kMinute)), "");
    advance(kHour + 10 * kMinute);
    EXPECT_EQ(node_of("trial"), "");
    advance(5 * kMinute);
    EXPECT_NE(node_of("trial"), "");
    EXPECT_EQ(stored(empty).scheduling_eligibility(), "ineligible");
    set_eligible(empty, true);
    EXPECT_FALSE(stored(empty).has_maintenance());
}

TEST_F(AvailabilityTest, CancellingAnAnnouncementKeepsANodeIneligible) {
    set_eligible(a_, false);
    ASSERT_TRUE(drain(a_, now() + kHour, kHour));
    NodeUpdateDrainRequest cancel;
    cancel.set_node_id(a_.id());
    cancel.set_mark_eligible(true);
    ASSERT_TRUE(call_rpc<NodeUpdateResponse>(server_->port(), "Node.UpdateDrain", cancel));
    EXPECT_FALSE(stored(a_).has_maintenance());
    EXPECT_EQ(stored(a_).scheduling_eligibility(), "ineligible");
}

TEST_F(AvailabilityTest, OnlyWhatNoRepairChangesNeverFits) {
    (*b_.mutable_attributes())[model::kNodeCheckFailure] = "no link";
    register_node(b_);
    submit(work("gang", 8, kHour));
    EXPECT_EQ(queued("gang").description(), "node b fails its check");
    const auto health = ask<ProblemsResponse>(server_->port(), "ClusterHealth.Problems", ListRequest());
    for (const auto& problem : health.list().problems())
        EXPECT_EQ(problem.description().find("Waiting will not help"), std::string::npos);
    submit(work("huge", 12, kHour));
    EXPECT_EQ(queued("huge").reason(), "never-fits");
}

TEST_F(AvailabilityTest, HealthNamesIdleGpusOnlyWhileWorkWaitsForThem) {
    sim::add_simulated_gpus(a_, 1);
    register_node(a_);
    const auto submit_with_gpu = [&](const std::string& id) {
        auto job = work(id, 1, 0);
        auto& gpu = *job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->add_devices();
        gpu.set_name("gpu");
        gpu.set_count(1);
        return submit(job);
    };
    const auto idle_problems = [&] {
        const auto health = ask<ProblemsResponse>(server_->port(), "ClusterHealth.Problems", ListRequest());
        return std::ranges::count(health.list().problems(), "gpus-idle", &Problem::kind);
    };
    ASSERT_EQ(submit_with_gpu("notebook"), "a");
    advance(kHour);
    NodeUpdateStatusRequest heartbeat;
    heartbeat.set_node_id(a_.id());
    heartbeat.set_secret_id(a_.secret_id());
    heartbeat.set_status("ready");
    auto& sample = *heartbeat.mutable_report()->add_gpus();
    sample.set_id("gpu-0");
    sample.set_idle_ns(kHour);
    ASSERT_TRUE(call_rpc<NodeHeartbeatResponse>(server_->port(), "Node.UpdateStatus", heartbeat));
    EXPECT_EQ(idle_problems(), 0);
    ASSERT_EQ(submit_with_gpu("trial"), "");
    EXPECT_EQ(idle_problems(), 1);
}

TEST_F(AvailabilityTest, AnIncompleteGangWaitsForItsTimeout) {
    submit(work("gang", 8, kHour));
    report("gang", "running");
    NodeDeregisterRequest purge;
    purge.add_node_ids(b_.id());
    ASSERT_TRUE(call_rpc<NodeUpdateResponse>(server_->port(), "Node.Deregister", purge));
    EXPECT_NE(queued("gang").description().find("recovery_timeout"), std::string::npos);
}

TEST_F(AvailabilityTest, OnlyWorkThatEndsBeforeAnAnnouncedDrainUsesTheNode) {
    set_eligible(b_, false);
    advance(15 * kMinute);
    const int64_t start = now() + 8 * kHour;
    ASSERT_TRUE(drain(a_, start, 2 * kHour));
    register_node(a_);
    EXPECT_EQ(submit(work("long", 1, 9 * kHour)), "");
    EXPECT_EQ(submit(work("unlimited", 1, 0)), "");
    EXPECT_EQ(submit(work("short", 4, 7 * kHour)), "a");
    report("short", "complete");
    EXPECT_EQ(queued("long").expected_start(), start + 2 * kHour);
    EXPECT_EQ(queued("long").reason(), "nodes");
    NodeUpdateDrainRequest cancel;
    cancel.set_node_id(a_.id());
    ASSERT_TRUE(call_rpc<NodeUpdateResponse>(server_->port(), "Node.UpdateDrain", cancel));
    EXPECT_EQ(node_of("long"), "a");
    EXPECT_EQ(node_of("unlimited"), "a");
}

TEST_F(AvailabilityTest, RequeueableWorkMayRunIntoADistantDrain) {
    ASSERT_TRUE(drain(a_, now() + 72 * kHour, 0));
    EXPECT_EQ(submit(work("first", 4, 0)), "b");
    auto precious = work("precious", 1, 0);
    precious.mutable_task_groups(0)->set_requeue(false);
    EXPECT_EQ(submit(precious), "");
    EXPECT_EQ(submit(work("second", 1, 0)), "a");
}

TEST_F(AvailabilityTest, ServicesPreferOtherNodesAndMoveAtTheStart) {
    const auto& first = submit(service("web", 1, 1)) == "a" ? a_ : b_;
    const auto& other = &first == &a_ ? b_ : a_;
    report("web", "running", true);
    ASSERT_TRUE(drain(first, now() + kHour, kHour));
    EXPECT_EQ(submit(service("api", 1, 1)), other.name());
    server_.reset();
    server_ = start_server();
    advance(58 * kMinute);
    EXPECT_EQ(node_of("web"), first.name());
    EXPECT_EQ(stored(first).scheduling_eligibility(), "eligible");
    advance(2 * kMinute);
    EXPECT_EQ(node_of("web"), other.name());
    EXPECT_EQ(stored(first).scheduling_eligibility(), "ineligible");
}

TEST_F(AvailabilityTest, ADrainWhoseTimeHasPassedIsDropped) {
    ASSERT_TRUE(drain(a_, now() + kHour, kHour));
    server_.reset();
    advance(3 * kHour);
    server_ = start_server();
    advance(kMinute);
    EXPECT_FALSE(stored(a_).has_maintenance());
    EXPECT_EQ(stored(a_).scheduling_eligibility(), "eligible");
}

TEST_F(AvailabilityTest, ImplausibleAnnouncementsAreRefused) {
    EXPECT_FALSE(drain(a_, now() - kHour, kHour));
    EXPECT_FALSE(drain(a_, INT64_MAX, kHour));
    EXPECT_FALSE(drain(a_, now() + kHour, -1));
    EXPECT_FALSE(drain(a_, now() + kHour, INT64_MAX));
    EXPECT_EQ(stored(a_).scheduling_eligibility(), "eligible");
}

}  // namespace
}  // namespace drover::server
