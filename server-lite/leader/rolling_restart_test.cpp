// SPDX-License-Identifier: Apache-2.0
// Tests rolling restarts through the RPCs that clients use.
#include <gtest/gtest.h>

#include "proto/cluster/health.pb.h"
#include "proto/cluster/restart.pb.h"
#include "server-lite/runtime/skewed_runtime.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

class RollingRestartTest : public ::testing::Test {
 protected:
    void SetUp() override { begin(); }
    void begin() {
        client_ = nullptr;
        server_ = nullptr;
        auto settings =
            options(dir_.path, [](auto& config) { config.mutable_server()->set_heartbeat_grace(kHour); });
        settings.runtime = &clock_;
        auto server = Server::start(std::move(settings));
        ASSERT_TRUE(server) << server.error().message();
        server_ = std::move(*server);
        run_until_idle();
        client_ = std::make_unique<FakeClient>(server_->port());
        if (node_) client_->node = *node_;
        node_ = client_->node;
        ASSERT_TRUE(client_->register_node());
    }
    void run_healthy(int64_t count, int64_t max_parallel, int64_t min_healthy_time = 0) {
        auto job = service_job("web", count);
        auto& update = *job.mutable_task_groups(0)->mutable_update();
        update.set_max_parallel(max_parallel);
        update.set_min_healthy_time(min_healthy_time);
        update.set_healthy_deadline(2 * kHour);
        update.set_progress_deadline(3 * kHour);
        if (template_deadline_) update.set_template_deadline(*template_deadline_);
        auto& block = *job.mutable_task_groups(0)->mutable_tasks(0)->add_templates();
        block.set_embedded_tmpl("data");
        block.set_dest_path("local/data");
        run(*server_, job);
        ASSERT_TRUE(client_->report_healthy(client_->wait_for_allocs(static_cast<size_t>(count))));
        ASSERT_TRUE(client_->report(client_->allocs(), "running"));
        for (const auto& alloc : client_->allocs()) ids_.push_back(alloc.id());
    }
    void run_system_job(std::vector<FakeClient*> clients) {
        for (auto* client : clients) ASSERT_TRUE(client->register_node());
        auto logs = testing::job("logs", "system", 1);
        logs.mutable_task_groups(0)->mutable_update()->set_max_parallel(1);
        logs.mutable_task_groups(0)->mutable_disconnect()->set_lost_after(24 * kHour);
        run(*server_, logs);
        clients.push_back(client_.get());
        for (auto* client : clients) ASSERT_TRUE(client->report_healthy(client->wait_for_allocs(1)));
        advance(kSecond);
    }
    // Reports a task event as the client would: an event type or message, or "failed".
    bool report_event(const std::string& id, const std::string& what) {
        NodeUpdateAllocsRequest request;
        request.set_node_id(node_->id());
        request.set_secret_id(node_->secret_id());
        auto& update = *request.add_allocs();
        update.set_id(id);
        update.set_client_status(what == "failed" ? what : "running");
        auto& task = (*update.mutable_task_states())["t"];
        task.set_state(what == "failed" ? "dead" : "running");
        task.set_failed(what == "failed");
        task.add_events()->set_type("Started");
        task.add_events()->set_type(what);
        task.mutable_events(1)->set_display_message(what);
        if (what == "Restarting") task.mutable_events(1)->set_start_delay(kSecond);
        const int64_t client_now = runtime().unix_now() - kHour;  // simulates clock skew
        if (what == "Started" || !started_.contains(id)) started_[id] = client_now;
        task.set_started_at(started_[id]);
        task.mutable_events(1)->set_time(client_now);
        return call_rpc<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", request).has_value();
    }
    void report_check(const std::string& id, const std::string& status) {
        NodeUpdateServicesRequest request;
        request.set_node_id(node_->id());
        request.set_secret_id(node_->secret_id());
        auto& service = *request.add_services();
        service.set_id(fmt::format("_nomad-task-{}-group-g-web-http", id));
        service.set_service_name("web");
        service.set_alloc_id(id);
        service.set_status(status);
        service.add_checks()->set_status(status);
        ASSERT_TRUE(call_rpc<NodeUpdateServicesResponse>(server_->port(), "Node.UpdateServices", request));
    }
    // Returns the allocation that the problem "template-held" blames, or "".
    std::string reported_holder() {
        const auto response = ask<ProblemsResponse>(server_->port(), "ClusterHealth.Problems", ListRequest());
        for (const auto& problem : response.list().problems())
            if (problem.kind() == "template-held") return problem.alloc_id();
        return "";
    }
    bool eventually_granted(const std::string& id) {
        return eventually([&] { return request_restart(id).empty(); });
    }
    // Requests a restart. Returns the ID of the blocking allocation, or "" if the restart is granted.
    std::string request_restart(const std::string& id) {
        TakeTurnRequest request;
        request.set_node_id(node_->id());
        request.set_secret_id(node_->secret_id());
        request.set_alloc_id(id);
        auto response = call_rpc<TakeTurnResponse>(server_->port(), "Restarts.TakeTurn", request);
        return response ? response->held_by() : response.error().message();
    }

    TempDir dir_;
    SkewedRuntime clock_{simulation()};
    std::optional<int64_t> template_deadline_;
    std::unique_ptr<Server> server_;
    std::unique_ptr<FakeClient> client_;
    std::optional<model::Node> node_;
    std::vector<std::string> ids_;
    std::map<std::string, int64_t> started_;
};

TEST_F(RollingRestartTest, TheNextMayRestartWhenTheOneBeforeIsHealthy) {
    run_healthy(3, 1);
    ASSERT_TRUE(eventually_granted(ids_[0]));
    ASSERT_TRUE(report_event(ids_[0], "Restart Signaled"));
    EXPECT_EQ(request_restart(ids_[1]), ids_[0]) << "its old instance still runs";
    begin();
    EXPECT_EQ(request_restart(ids_[1]), ids_[0]) << "a new server knows";
    ASSERT_TRUE(report_event(ids_[0], "Started"));
    EXPECT_TRUE(eventually_granted(ids_[1]));
}

TEST_F(RollingRestartTest, HonorsMaxParallel) {
    run_healthy(3, 2);
    ASSERT_TRUE(eventually_granted(ids_[0]));
    ASSERT_TRUE(report_event(ids_[0], "Restart Signaled"));
    ASSERT_TRUE(eventually_granted(ids_[1]));
    ASSERT_TRUE(report_event(ids_[1], "Restart Signaled"));
    EXPECT_NE(request_restart(ids_[2]), "");
}

TEST_F(RollingRestartTest, HonorsMinHealthyTime) {
    run_healthy(2, 1, kHour);
    ASSERT_EQ(request_restart(ids_[1]), "");
    ASSERT_TRUE(report_event(ids_[1], "Started"));
    advance(kMinute);
    EXPECT_EQ(request_restart(ids_[0]), ids_[1]);
}

// A failed restart must block further ones, because the change that broke the first allocation would break
// the others too.
TEST_F(RollingRestartTest, AFailureBlocksRestartsUntilItsReplacementIsHealthy) {
    run_healthy(2, 1);
    ASSERT_TRUE(eventually_granted(ids_[0]));
    ASSERT_TRUE(report_event(ids_[0], "failed"));
    EXPECT_EQ(request_restart(ids_[1]), ids_[0]);
    JobEvaluateRequest replace;  // skips the reschedule delay
    replace.set_job_id("web");
    replace.set_force_reschedule(true);
    ask<JobRegisterResponse>(server_->port(), "Job.Evaluate", replace);
    std::string replacement;
    ASSERT_TRUE(client_->wait_until([&](const auto& all) {
        for (const auto& alloc : all)
            if (alloc.id() != ids_[0] && alloc.id() != ids_[1]) replacement = alloc.id();
        return !replacement.empty();
    }));
    EXPECT_EQ(request_restart(ids_[1]), replacement);
    ASSERT_TRUE(report_event(replacement, "Started"));
    EXPECT_TRUE(eventually_granted(ids_[1]));
}

TEST_F(RollingRestartTest, AllocationsWithFailingChecksNeedNoTurn) {
    run_healthy(3, 1);
    ASSERT_EQ(request_restart(ids_[0]), "");
    report_check(ids_[0], "critical");
    report_check(ids_[1], "critical");
    EXPECT_EQ(request_restart(ids_[0]), "");
    EXPECT_EQ(request_restart(ids_[1]), "");
    advance(5 * kSecond);
    EXPECT_EQ(request_restart(ids_[2]), ids_[0]) << "a second change has not repaired it";
}

TEST_F(RollingRestartTest, AllocationsThatWereAlreadyUnhealthyHoldNothingBack) {
    run_healthy(5, 1);
    advance(kMinute);
    report_check(ids_[0], "critical");
    ASSERT_TRUE(report_event(ids_[1], "failed"));
    ASSERT_TRUE(report_event(ids_[2], "Restarting"));  // runs between two crashes
    advance(kSecond);
    EXPECT_EQ(request_restart(ids_[0]), "");
    EXPECT_EQ(request_restart(ids_[2]), "");
    EXPECT_EQ(request_restart(ids_[3]), "");
}

TEST_F(RollingRestartTest, ASystemAllocationThatHadAlreadyFailedHoldsNothingBack) {
    FakeClient broken(server_->port()), third(server_->port());
    run_system_job({&broken, &third});
    ASSERT_TRUE(broken.report(broken.allocs(), "failed"));
    advance(kSecond);
    EXPECT_EQ(request_restart(client_->allocs().front().id()), "");
}

TEST_F(RollingRestartTest, TheLastServingAllocationWaitsForTheDeadline) {
    template_deadline_ = 40 * kSecond;
    run_healthy(2, 2);
    report_check(ids_[0], "critical");
    for (int i = 0; i < 4; ++i, advance(10 * kSecond)) EXPECT_EQ(request_restart(ids_[1]), ids_[0]);
    EXPECT_EQ(request_restart(ids_[1]), "");
}

TEST_F(RollingRestartTest, ADisconnectedNodeHoldsNothingBack) {
    FakeClient other(server_->port()), third(server_->port());
    run_system_job({&other, &third});
    advance(40 * kMinute);
    ASSERT_TRUE(third.register_node());
    ASSERT_TRUE(client_->register_node());
    advance(40 * kMinute);
    ASSERT_EQ(std::ranges::count_if(allocs_of(*server_, "logs"),
                                    [](const auto& alloc) { return alloc.client_status() == "unknown"; }),
              1);
    EXPECT_EQ(request_restart(client_->allocs().front().id()), "");
}

TEST_F(RollingRestartTest, AFailureAfterRecoveryHoldsNothingBack) {
    run_healthy(3, 1);
    ASSERT_EQ(request_restart(ids_[0]), "");
    begin();  // the next leader must notice the recovery
    advance(kSecond);
    ASSERT_TRUE(report_event(ids_[0], "Started"));
    advance(5 * kSecond);
    report_check(ids_[0], "critical");
    EXPECT_EQ(request_restart(ids_[1]), "");
}

TEST_F(RollingRestartTest, AHoldIsReportedAndEndsAtTheDeadline) {
    template_deadline_ = 2 * kMinute;
    run_healthy(3, 1);
    ASSERT_EQ(request_restart(ids_[0]), "");
    report_check(ids_[0], "critical");
    for (const auto& id : ids_) ASSERT_TRUE(report_event(id, "Started"));
    advance(90 * kSecond);
    EXPECT_EQ(reported_holder(), "") << "no allocation is waiting";
    ASSERT_TRUE(report_event(ids_[1], "Restarts when allocation 01234567 of its group is healthy"));
    begin();
    EXPECT_EQ(reported_holder(), ids_[0]);
    EXPECT_EQ(request_restart(ids_[0]), "") << "another change, which must not extend the deadline";
    EXPECT_EQ(request_restart(ids_[1]), ids_[0]);
    advance(31 * kSecond);
    EXPECT_EQ(reported_holder(), "");
    EXPECT_EQ(request_restart(ids_[1]), "");
    EXPECT_EQ(request_restart(ids_[2]), ids_[1]) << "the rest still restart one at a time";
}

TEST_F(RollingRestartTest, AClockStepRestartsTheDeadline) {
    template_deadline_ = kMinute;
    run_healthy(2, 1);
    ASSERT_EQ(request_restart(ids_[0]), "");
    report_check(ids_[0], "critical");
    for (const int64_t offset : {2 * kHour, -2 * kHour}) {
        clock_.set_offset(offset);
        advance(10 * kSecond);
        EXPECT_EQ(request_restart(ids_[1]), ids_[0]);
    }
    advance(kMinute);
    EXPECT_EQ(request_restart(ids_[1]), "");
}

TEST_F(RollingRestartTest, ADeadlineOfZeroTurnsWaitingOff) {
    template_deadline_ = 0;
    run_healthy(2, 1);
    for (const auto& id : ids_) EXPECT_EQ(request_restart(id), "");
}

TEST_F(RollingRestartTest, FrequentTaskEventsDoNotBlockTheGroup) {
    run_healthy(2, 1, 3 * kSecond);
    const auto signal_for = [&](int seconds) {
        for (int i = 0; i < seconds; ++i) {
            advance(kSecond);
            for (const auto& id : ids_) ASSERT_TRUE(report_event(id, "Signaling"));
        }
    };
    signal_for(5);
    ASSERT_EQ(request_restart(ids_[0]), "");
    EXPECT_EQ(request_restart(ids_[1]), ids_[0]) << "the restart is not reported yet";
    begin();
    EXPECT_EQ(request_restart(ids_[1]), ids_[0]) << "also for a new leader";
    signal_for(4);
    ASSERT_TRUE(report_event(ids_[0], "Started"));
    signal_for(2);
    EXPECT_EQ(request_restart(ids_[1]), ids_[0]);
    signal_for(2);
    EXPECT_EQ(request_restart(ids_[1]), "");
}

TEST_F(RollingRestartTest, AFailedAllocationThatNeedsNoReplacementDoesNotBlock) {
    FakeClient other(server_->port());
    run_system_job({&other});
    node_ = other.node;
    ASSERT_EQ(request_restart(other.allocs().front().id()), "");
    node_ = client_->node;
    ASSERT_TRUE(other.report(other.allocs(), "failed"));
    const auto id = client_->allocs().front().id();
    EXPECT_EQ(request_restart(id), other.allocs().front().id());
    NodeDeregisterRequest purge;
    purge.add_node_ids(other.node.id());
    ask<NodeUpdateResponse>(server_->port(), "Node.Deregister", purge);
    EXPECT_EQ(request_restart(id), "");
}

TEST_F(RollingRestartTest, RejectsRequestsFromOtherNodes) {
    run_healthy(1, 1);
    FakeClient other(server_->port());
    ASSERT_TRUE(other.register_node());
    node_ = other.node;
    EXPECT_NE(request_restart(ids_[0]).find("does not run on this node"), std::string::npos);
    node_->set_secret_id("x");
    EXPECT_NE(request_restart(ids_[0]), "");
}

}  // namespace
}  // namespace drover::server
