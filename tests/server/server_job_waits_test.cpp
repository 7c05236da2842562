// SPDX-License-Identifier: Apache-2.0
// What a job waits for (job_waits.h), as the job list and the list of problems report it.
#include <gtest/gtest.h>

#include "proto/cluster/health.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

class JobWaitsTest : public ::testing::Test {
 protected:
    JobWaitsTest()
        : server_(
              start(options("", [](auto& config) { config.mutable_server()->set_heartbeat_grace(kHour); }))),
          client_(server_->port()) {
        EXPECT_TRUE(client_.register_node());
    }

    static void add_task(model::Job& job, const std::string& hook) {
        auto& group = *job.mutable_task_groups(0);
        auto task = group.tasks(0);
        task.set_name(hook);
        task.mutable_lifecycle()->set_hook(hook);
        *group.add_tasks() = std::move(task);
    }
    // Reports a task's new state and event, from a client whose clock is ahead.
    void report(const std::string& name, const std::string& status, const std::string& type,
                const std::string& message = "") {
        auto& task = (*update_.mutable_task_states())[name];
        task.set_state(status);
        auto& event = *task.add_events();
        event.set_type(type);
        event.set_display_message(message);
        event.set_time(runtime().unix_now() + kHour);
        if (type == "Restarting") task.set_last_restart(event.time());
        if (type == "Restarting") event.set_start_delay(restart_delay_);
        if (type == "Started") task.set_started_at(event.time());
        if (type == "Pausing") task.set_paused("scheduled_pause");
        update_.set_id(client_.wait_for_allocs(1).at(0).id());
        update_.set_client_status(status == "running" ? status : "pending");
        NodeUpdateAllocsRequest request;
        request.set_node_id(client_.node.id());
        request.set_secret_id(client_.node.secret_id());
        *request.add_allocs() = update_;
        ASSERT_TRUE(call_rpc<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", request));
    }
    // Returns the description of the first job's wait, and checks that the list of problems agrees.
    std::string described(const std::string& kind = "task-waiting") {
        std::string in_job, in_problems;
        const auto jobs = ask<JobListResponse>(server_->port(), "Job.ListWithHealth", ListRequest());
        for (const auto& wait : jobs.jobs(0).health().waits())
            if (wait.kind() == kind) in_job += wait.description();
        const auto problems = ask<ProblemsResponse>(server_->port(), "ClusterHealth.Problems", ListRequest());
        for (const auto& problem : problems.list().problems())
            if (problem.kind() == kind) in_problems += problem.description();
        EXPECT_EQ(in_job, in_problems);
        return in_job;
    }

    std::unique_ptr<Server> server_;
    FakeClient client_;
    model::Allocation update_;
    int64_t restart_delay_ = 0;  // a restart after a failure has one
};

TEST_F(JobWaitsTest, NamesTheGroupThatStallsADrain) {
    auto job = service_job("web", 2);
    job.mutable_task_groups(0)->mutable_reschedule_policy()->set_attempts(0);
    job.mutable_task_groups(0)->mutable_reschedule_policy()->set_unlimited(false);
    run(*server_, job);
    const auto allocs = client_.wait_for_allocs(2);
    ASSERT_TRUE(client_.report_healthy(allocs));
    ASSERT_TRUE(client_.report({allocs[0]}, "failed"));
    NodeUpdateDrainRequest drain;
    drain.set_node_id(client_.node.id());
    drain.mutable_drain_spec()->set_deadline(kHour);
    ask<NodeUpdateResponse>(server_->port(), "Node.UpdateDrain", drain);
    advance(50 * kSecond);
    EXPECT_EQ(described("drain-waiting"), "");
    advance(20 * kSecond);
    EXPECT_TRUE(described("drain-waiting").starts_with("Group \"g\" cannot leave draining node"));
}

TEST_F(JobWaitsTest, NamesTheCauseAfterAMinute) {
    run(*server_, service_job("web", 1));
    report("t", "pending", "Template", "Missing: db");
    advance(50 * kSecond);
    report("t", "pending", "Alloc Unhealthy", "deadline");
    EXPECT_EQ(described(), "");
    advance(11 * kSecond);
    EXPECT_EQ(described(), "Task \"t\" has not started: Missing: db");
    report("t", "running", "Started");
    EXPECT_EQ(described(), "");
}

TEST_F(JobWaitsTest, ARestartBeginsANewWaitButProgressDoesNot) {
    run(*server_, service_job("web", 1));
    report("t", "running", "Started");
    advance(2 * kMinute);
    report("t", "pending", "Restarting");
    advance(40 * kSecond);
    EXPECT_EQ(described(), "");
    report("t", "pending", "Driver", "Downloading image");
    advance(21 * kSecond);
    EXPECT_EQ(described(), "Task \"t\" has not started: Downloading image");
    report("t", "pending", "Pausing");
    EXPECT_EQ(described(), "");
}

TEST_F(JobWaitsTest, ACrashLoopIsReportedBetweenItsCrashes) {
    run(*server_, service_job("web", 1));
    const auto restart = [&](int64_t delay) {
        restart_delay_ = delay;
        report("t", "pending", "Terminated", "Exit Code: 3");
        report("t", "pending", "Restarting");
        report("t", "running", "Started");
        return described("task-crashing");
    };
    report("t", "running", "Started");
    EXPECT_EQ(restart(0), "");  // requested
    EXPECT_EQ(restart(kSecond), "");
    advance(6 * kMinute);
    EXPECT_EQ(restart(kSecond), "");  // the previous failure is too long ago
    EXPECT_TRUE(restart(kSecond).starts_with("Task \"t\" runs again, but keeps failing: Exit Code: 3."));
    advance(4 * kMinute);
    report("t", "running", "Signaling");
    EXPECT_NE(described("task-crashing"), "");
    advance(61 * kSecond);
    EXPECT_EQ(described("task-crashing"), "");
}

TEST_F(JobWaitsTest, FollowsTheLifecycleOrder) {
    auto job = batch_job("sum", 1);
    add_task(job, "prestart");
    add_task(job, "poststop");
    run(*server_, job);
    report("t", "pending", "Received");
    report("poststop", "pending", "Received");
    report("prestart", "pending", "Task Setup", "Waiting for a Vault token");
    advance(kMinute);
    EXPECT_EQ(described(), "Task \"prestart\" has not started: Waiting for a Vault token");
    report("prestart", "running", "Started");
    EXPECT_EQ(described(), "Task \"t\" has not started: prestart task \"prestart\" has not finished");
    report("prestart", "dead", "Terminated");
    report("t", "running", "Started");
    advance(2 * kMinute);
    EXPECT_EQ(described(), "");
    report("t", "dead", "Terminated");
    report("poststop", "pending", "Template", "Missing: db");
    EXPECT_EQ(described(), "");
    advance(kMinute);
    EXPECT_EQ(described(), "Task \"poststop\" has not started: Missing: db");
}

TEST_F(JobWaitsTest, NamesANodeThatReportsNothing) {
    run(*server_, service_job("web", 2));
    advance(61 * kSecond);
    EXPECT_TRUE(described().starts_with("Node \"n1\" has not reported")) << described();
    EXPECT_TRUE(described().ends_with("(2 allocations are waiting)"));
}

TEST_F(JobWaitsTest, APeriodicJobShowsSkippedLaunchesAndTheWaitOfItsRun) {
    auto job = batch_job("backup", 1);
    job.mutable_periodic()->add_specs("* * * * *");
    job.mutable_periodic()->set_prohibit_overlap(true);
    run(*server_, job);
    ASSERT_TRUE(client_.wait_until([](const auto& all) { return !all.empty(); }, 2 * kMinute));
    report("t", "pending", "Template", "Missing: db");
    EXPECT_EQ(described("launch-skipped"), "");
    advance(130 * kSecond);
    EXPECT_EQ(described("launch-skipped"),
              fmt::format("Skipped 2 launches because run {:?} has not finished (prohibit_overlap)",
                          client_.allocs().at(0).job_id()));
    EXPECT_EQ(described(), "Task \"t\" has not started: Missing: db");
    ASSERT_TRUE(client_.report(client_.allocs(), "complete"));
    EXPECT_EQ(described("launch-skipped"), "");
}

}  // namespace
}  // namespace drover::server
