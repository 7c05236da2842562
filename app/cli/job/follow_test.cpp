// SPDX-License-Identifier: Apache-2.0
// Tests the output of commands that monitor evaluations, deployments and jobs.
#include <gtest/gtest.h>

#include <thread>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/job/outage.h"
#include "cli/testing/fake_agent.h"
#include "model/status.h"

namespace drover::cli {
namespace {

using testing::kId;
using testing::shows;
using FollowTest = testing::FakeAgent;

model::TaskEvent event(const std::string& type, const std::string& text, int64_t time) {
    model::TaskEvent out;
    out.set_type(type);
    out.set_display_message(text);
    out.set_time(time * kSecond);
    return out;
}

TEST(Outage, IsReportedAndOutlasted) {
    std::vector<std::string> notes;
    const auto report = [&](std::string_view text) { notes.emplace_back(text); };
    const auto read = [&] { return notes.empty() ? Status(Error(Code::Unavailable, "refused")) : Status(); };
    EXPECT_TRUE(retry_through_outage(read, report));
    EXPECT_EQ(join(notes, "\n"),
              "The connection is lost, but the run continues; retrying (refused)\nReconnected");
    EXPECT_FALSE(retry_through_outage([] { return Status(Error(Code::NotFound, "gone")); }, report));
    EXPECT_EQ(notes.size(), 2U);
}

TEST_F(FollowTest, TheFirstFailureOfADeploymentIsShownOnceWithTheEndOfItsLog) {
    cluster::DeploymentListResponse list;
    list.add_deployments()->set_id(kId);
    answer<cluster::ListRequest>("Deployment.List", list);
    int polls = 0;
    cluster_.on<cluster::DeploymentGetRequest, cluster::DeploymentGetResponse>(
        "Deployment.Get", [&](const auto&) -> Result<cluster::DeploymentGetResponse> {
            cluster::DeploymentGetResponse response;
            response.mutable_meta()->set_index(static_cast<uint64_t>(++polls));
            response.mutable_deployment()->set_id(kId);
            response.mutable_deployment()->set_status(polls < 3 ? "running" : "failed");
            return response;
        });
    cluster::AllocListResponse allocs;
    for (int i = 0; i < 2; ++i) {
        auto& alloc = *allocs.add_allocs();
        alloc.set_id(i == 0 ? "0fa00000-0000-0000-0000-000000000000" : node_.alloc);
        auto& state = (*alloc.mutable_task_states())["server"];
        *state.add_events() = event("Started", "Task started by client", 10 - i);
        // The second allocation fails first.
        *state.add_events() = event("Terminated", "Exit Code: 3", 20 - i);
        *state.add_events() = event("Restarting", "Task restarting in 15s", 20);
        (*alloc.mutable_task_states())["setup"].add_events()->set_type("Terminated");  // a normal exit
    }
    answer<cluster::DeploymentGetRequest>("Deployment.Allocations", allocs);
    for (int i = 1; i <= 12; ++i) node_.log_pieces.push_back(fmt::format("line {}\n", i));
    node_.log_pieces.push_back("port 80 is taken\033[2J\n");

    testing::Console console;
    EXPECT_EQ(run_command_line({"deployment", "status", "-monitor", kId}, console.streams), 1);
    shows(console.out,
          "\n1970-01-01T00:00:19Z: Task \"server\" of allocation \"9709b689\" failed: Terminated: Exit Code: "
          "3\n"
          "Last lines of its log (drover alloc logs -stderr 9709b689 server):\n"
          "  line 4\n");
    shows(console.out, "  line 12\n  port 80 is taken\\u001b[2J\n");
    EXPECT_EQ(console.out.find("Exit Code"), console.out.rfind("Exit Code"));
    shows(console.out, "= failed\n");  // monitoring continued until the deployment ended
}

TEST_F(FollowTest, ManyAllocationsAreCountedInOneLine) {
    cluster::EvalListResponse list;
    list.add_evals()->set_id(kId);
    answer<cluster::EvalListRequest>("Eval.List", list);
    cluster::EvalGetResponse response;
    response.mutable_eval()->set_id(kId);
    response.mutable_eval()->set_status("complete");
    answer<cluster::EvalGetRequest>("Eval.Get", response);
    cluster::AllocListResponse allocs;
    for (int i = 0; i < 200; ++i) {
        auto& alloc = *allocs.add_allocs();
        alloc.set_id(fmt::format("{:08}-0000-0000-0000-000000000000", i));
        alloc.set_node_id(i % 2 == 0 ? "a" : "b");
        alloc.set_task_group("work");
        alloc.set_desired_status("run");
    }
    answer<cluster::EvalGetRequest>("Eval.Allocations", allocs);
    const auto text = output({"eval", "status", "-monitor", kId});
    shows(text, ": 200 allocations created: 2 nodes, group \"work\"\n");
    EXPECT_LT(std::count(text.begin(), text.end(), '\n'), 6);
    EXPECT_TRUE(ends_with(text, "finished with status \"complete\"\n")) << text;
}

TEST_F(FollowTest, MonitoringSurvivesAServerRestart) {
    cluster::DeploymentListResponse list;
    list.add_deployments()->set_id(kId);
    answer<cluster::ListRequest>("Deployment.List", list);
    cluster::DeploymentGetResponse response;
    response.mutable_deployment()->set_id(kId);
    response.mutable_deployment()->set_status("running");
    answer<cluster::DeploymentGetRequest>("Deployment.Get", response);
    std::thread restart([&] {
        EXPECT_TRUE(cluster_.wait_for_calls(3));
        const auto address = server_->addresses()[0];
        server_.reset();
        std::this_thread::sleep_for(std::chrono::milliseconds(300));
        response.mutable_deployment()->set_status("successful");
        answer<cluster::DeploymentGetRequest>("Deployment.Get", response);
        serve(address);
    });
    shows(output({"deployment", "status", "-monitor", kId}), "= successful\n");
    restart.join();
}

TEST_F(FollowTest, AnUnhealthyAllocationShowsItsFailingCheck) {
    cluster::DeploymentListResponse list;
    list.add_deployments()->set_id(kId);
    answer<cluster::ListRequest>("Deployment.List", list);
    cluster::DeploymentGetResponse response;
    response.mutable_deployment()->set_id(kId);
    response.mutable_deployment()->set_status("failed");
    answer<cluster::DeploymentGetRequest>("Deployment.Get", response);
    cluster::AllocListResponse allocs;
    auto& alloc = *allocs.add_allocs();
    alloc.set_id(node_.alloc);
    const auto unhealthy =
        event("Alloc Unhealthy", "0 of 1 service checks pass by healthy_deadline of 5m0s", 20);
    for (const char* task : {"proxy", "server"}) {
        auto& state = (*alloc.mutable_task_states())[task];
        state.set_state("running");
        *state.add_events() = event("Template", "Missing: nomad.var(nomad/jobs/web)", 10);
        *state.add_events() = unhealthy;
    }
    answer<cluster::DeploymentGetRequest>("Deployment.Allocations", allocs);
    auto& check = (*node_.checks.mutable_by_id())["1"];
    check.set_check("alive");
    check.set_service("web");
    check.set_status("failure");
    check.set_output("GET http://127.0.0.1:80/: 503\n");
    const std::vector<std::string> line = {"deployment", "status", "-monitor", kId};

    testing::Console console;
    EXPECT_EQ(run_command_line(line, console.streams), 1);
    shows(console.out,
          "\n1970-01-01T00:00:20Z: Allocation \"9709b689\" is unhealthy: 0 of 1 service checks pass by "
          "healthy_deadline of 5m0s\n"
          "Check \"alive\" of service \"web\" is failing: GET http://127.0.0.1:80/: 503\n");

    // A task that never started is reported in preference to running tasks.
    (*allocs.mutable_allocs(0)->mutable_task_states())["server"].set_state("pending");
    answer<cluster::DeploymentGetRequest>("Deployment.Allocations", allocs);
    testing::Console waiting;
    EXPECT_EQ(run_command_line(line, waiting.streams), 1);
    shows(waiting.out,
          "Task \"server\" is not running. Its last event: Template: Missing: nomad.var(nomad/jobs/web)\n");
}

class WaitTest : public testing::FakeAgent {
 protected:
    void SetUp() override {
        FakeAgent::SetUp();
        cluster::JobRegisterResponse registered;
        registered.set_eval_id(kId);
        registered.set_job_modify_index(7);
        answer<cluster::JobRegisterRequest>("Job.Register", registered);
        cluster::EvalGetResponse eval;
        eval.mutable_eval()->set_id(kId);
        eval.mutable_eval()->set_status("complete");
        answer<cluster::EvalGetRequest>("Eval.Get", eval);
        answer<cluster::EvalGetRequest>("Eval.Allocations", cluster::AllocListResponse());
        job_.set_job_modify_index(7);
        job_.set_version(1);
        job_.set_type("batch");
        job_.set_status("running");
        job_.add_task_groups()->set_count(2);
        cluster_.on<cluster::JobGetRequest, cluster::JobGetResponse>(
            "Job.Get", [this](const auto&) -> Result<cluster::JobGetResponse> {
                if (step_ + 1 < steps_.size()) ++step_;
                cluster::JobGetResponse response;
                *response.mutable_job() = job_;
                if (step_ + 1 == steps_.size()) response.mutable_job()->set_status("dead");
                return response;
            });
        cluster_.on<cluster::JobAllocationsRequest, cluster::AllocListResponse>(
            "Job.Allocations",
            [this](const auto&) -> Result<cluster::AllocListResponse> { return steps_[step_]; });
    }
    // Sets the allocations that the fake server returns on one more poll, oldest first. Each string holds a
    // name and a status, such as "0 failed".
    void then(const std::vector<std::string>& allocs) {
        if (steps_.empty()) steps_.emplace_back();
        auto& step = steps_.emplace_back();
        for (const auto& text : allocs) {
            auto& alloc = *step.add_allocs();
            alloc.set_id(node_.alloc);
            alloc.set_name(text.substr(0, 1));
            alloc.set_job_version(text.ends_with("old") ? 0 : 1);
            alloc.set_client_status(text.substr(2, text.find(' ', 2) - 2));
            alloc.set_create_index(static_cast<uint64_t>(step.allocs_size()));
        }
    }
    int run(testing::Console& console, const std::string& type = "batch") {
        console.input.str(
            fmt::format("job \"j\" {{\n type = \"{}\"\n group \"g\" {{\n task \"t\" {{\n "
                        "driver = \"exec\"\n }}\n }}\n}}\n",
                        type));
        return run_command_line({"job", "run", "-wait", "-"}, console.streams);
    }

    model::Job job_;
    std::vector<cluster::AllocListResponse> steps_;
    size_t step_ = 0;
};

TEST_F(WaitTest, ABatchJobIsFollowedToItsEnd) {
    then({"0 complete old", "0 running"});
    then({"0 failed", "1 running"});
    then({"0 failed", "1 complete", "0 complete"});
    testing::Console console;
    EXPECT_EQ(run(console), 0) << console.both;
    shows(console.out,
          "==> 2026-11-21T08:15:00Z: Waiting for job \"j\" to end\n"
          "    2026-11-21T08:15:00Z: 0 of 2 complete, 1 running, 1 waiting\n"
          "    2026-11-21T08:15:00Z: 0 of 2 complete, 1 running, 1 awaiting retry\n"
          "    2026-11-21T08:15:00Z: 2 of 2 complete\n");
}

TEST_F(WaitTest, APermanentTaskFailureHasItsOwnExitCode) {
    then({"0 complete", "1 failed"});
    testing::Console console;
    EXPECT_EQ(run(console), 3) << console.both;
    shows(console.out, ": 1 of 2 complete, 1 failed\n");
    shows(console.err,
          "1 of 2 allocations failed permanently. For the last one, see: drover alloc status 9709b689\n");
}

TEST_F(WaitTest, AJobThatWasChangedOrNeverEndsIsNotWaitedFor) {
    then({"0 complete", "1 complete"});
    job_.set_job_modify_index(8);
    testing::Console changed, service;
    EXPECT_EQ(run(changed), 1);
    shows(changed.err, "Job \"j\" was changed after it was submitted");
    EXPECT_EQ(run(service, "service"), 1);
    shows(service.err, "-wait requires a batch or sysbatch job, found type service");
}

}  // namespace
}  // namespace drover::cli
