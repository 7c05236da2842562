// SPDX-License-Identifier: Apache-2.0
// Tests the output of commands that monitor evaluations, deployments and jobs.
#include <gtest/gtest.h>

#include <thread>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/job/outage.h"
#include "cli/output/terminal_table.h"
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

// A deployment that ends at its third poll, with two allocations whose task has crashed.
class DeploymentMonitorTest : public testing::FakeAgent {
 protected:
    void SetUp() override {
        FakeAgent::SetUp();
        cluster::DeploymentListResponse list;
        list.add_deployments()->set_id(kId);
        answer<cluster::ListRequest>("Deployment.List", list);
        cluster_.on<cluster::DeploymentGetRequest, cluster::DeploymentGetResponse>(
            "Deployment.Get", [this](const auto&) -> Result<cluster::DeploymentGetResponse> {
                cluster::DeploymentGetResponse response;
                response.mutable_meta()->set_index(static_cast<uint64_t>(++polls_));
                auto& deployment = *response.mutable_deployment();
                deployment.set_id(kId);
                deployment.set_job_id("web");
                deployment.set_modify_index(9);
                deployment.set_status(polls_ < 3 ? "running" : last_status_);
                (*deployment.mutable_task_groups())["g"].set_desired_total(2);
                return response;
            });
        for (const auto& id : {std::string("0fa00000-0000-0000-0000-000000000000"), node_.alloc}) {
            auto& alloc = *allocs_.add_allocs();
            alloc.set_id(id);
            alloc.set_name(fmt::format("web.g[{}]", allocs_.allocs_size() - 1));
            alloc.set_task_group("g");
            alloc.set_node_name("worker1");
            alloc.set_desired_status("run");
            auto& state = (*alloc.mutable_task_states())["server"];
            state.set_state("pending");
            // The second allocation fails first.
            *state.add_events() = event("Terminated", "Exit Code: 3", 21 - allocs_.allocs_size());
            *state.add_events() = event("Restarting", "Task restarting in 15s", 20);
            (*alloc.mutable_task_states())["setup"].add_events()->set_type("Terminated");  // a normal exit
        }
        answer<cluster::DeploymentGetRequest>("Deployment.Allocations", allocs_);
        for (int i = 1; i <= 12; ++i) node_.log_pieces.push_back(fmt::format("line {}\n", i));
        node_.log_pieces.emplace_back("port 80 is taken\033[2J\n");
    }
    void diagnose(const std::string& description, const std::string& alloc_id) {
        cluster::JobListResponse jobs;
        auto& job = *jobs.add_jobs();
        job.set_id("web");
        job.set_type("service");
        job.set_status("running");
        auto& health = *job.mutable_health();
        health.set_status("degraded");
        health.set_desired(2);
        health.set_description(description);
        health.set_alloc_id(alloc_id);
        answer<cluster::ListRequest>("Job.ListWithHealth", jobs);
        job.clear_health();
        answer<cluster::ListRequest>("Job.List", jobs);
    }
    std::string piped_monitor() {
        testing::Console console;
        EXPECT_EQ(run_command_line({"deployment", "status", "-monitor", kId}, console.streams), 1);
        return console.out;
    }
    static std::string on_terminal(const std::vector<std::string>& line, int expected_code) {
        testing::Console console;
        console.streams.out_is_terminal = true;
        console.streams.columns = [] { return size_t{80}; };
        console.input.str("job \"web\" {\n task \"server\" {\n driver = \"exec\"\n }\n}\n");
        EXPECT_EQ(run_command_line(line, console.streams), expected_code) << console.both;
        return console.out;
    }
    std::string run_on_terminal(int expected_code) {
        cluster::JobRegisterResponse registered;
        registered.set_eval_id(kId);
        answer<cluster::JobRegisterRequest>("Job.Register", registered);
        cluster::EvalGetResponse eval;
        eval.mutable_eval()->set_id(kId);
        eval.mutable_eval()->set_status("complete");
        eval.mutable_eval()->set_deployment_id(kId);
        answer<cluster::EvalGetRequest>("Eval.Get", eval);
        answer<cluster::EvalGetRequest>("Eval.Allocations", cluster::AllocListResponse());
        return on_terminal({"job", "run", "-"}, expected_code);
    }

    int polls_ = 0;
    std::string last_status_ = "failed";
    cluster::AllocListResponse allocs_;
};

TEST_F(DeploymentMonitorTest, APipeGetsTheDiagnosedFailureOnceWithTheEndOfItsLog) {
    diagnose("Task \"server\" exited with code 3", node_.alloc);
    const auto text = piped_monitor();
    shows(text,
          "\n1970-01-01T00:00:19Z: Task \"server\" of allocation \"9709b689\" failed: Terminated: Exit Code: "
          "3\n"
          "Last lines of its log (drover alloc logs -stderr 9709b689 server):\n"
          "  line 4\n");
    shows(text, "  line 12\n  port 80 is taken\\u001b[2J\n");
    shows(text, "Allocation \"9709b689\": Task \"server\" exited with code 3\n");
    EXPECT_EQ(text.find("Exit Code"), text.rfind("Exit Code"));
    shows(text, "= failed\n");  // monitoring continued until the deployment ended
}

TEST_F(DeploymentMonitorTest, APipeGetsTheFailureFromServersWithoutHealth) {
    shows(piped_monitor(), "Task \"server\" of allocation \"9709b689\" failed: Terminated: Exit Code: 3\n");
}

TEST_F(DeploymentMonitorTest, APipeGetsAnUnhealthyAllocationWithItsFailingCheck) {
    allocs_.Clear();
    auto& alloc = *allocs_.add_allocs();
    alloc.set_id(node_.alloc);
    for (const char* task : {"proxy", "server"}) {
        auto& state = (*alloc.mutable_task_states())[task];
        state.set_state("running");
        *state.add_events() = event("Template", "Missing: nomad.var(nomad/jobs/web)", 10);
        *state.add_events() = event("Alloc Unhealthy", "0 of 1 service checks pass", 20);
    }
    answer<cluster::DeploymentGetRequest>("Deployment.Allocations", allocs_);
    auto& check = (*node_.checks.mutable_by_id())["1"];
    check.set_check("alive");
    check.set_service("web");
    check.set_status("failure");
    check.set_output("GET http://127.0.0.1:80/: 503\n");
    shows(piped_monitor(),
          "\n1970-01-01T00:00:20Z: Allocation \"9709b689\" is unhealthy: 0 of 1 service checks pass\n"
          "Check \"alive\" of service \"web\" is failing: GET http://127.0.0.1:80/: 503\n");

    // A task that never started is reported in preference to running tasks.
    (*alloc.mutable_task_states())["server"].set_state("pending");
    answer<cluster::DeploymentGetRequest>("Deployment.Allocations", allocs_);
    shows(piped_monitor(),
          "Task \"server\" is not running. Its last event: Template: Missing: nomad.var(nomad/jobs/web)\n");
}

TEST_F(DeploymentMonitorTest, AFailingCheckIsShownBeforeTheDeadline) {
    allocs_.mutable_allocs(1)->clear_task_states();
    answer<cluster::DeploymentGetRequest>("Deployment.Allocations", allocs_);
    diagnose("Check \"alive\" is failing: 404", node_.alloc);
    const auto text = piped_monitor();
    EXPECT_LT(text.find("Allocation \"9709b689\": Check \"alive\" is failing: 404\n"), text.find("= failed"))
        << text;
}

TEST_F(DeploymentMonitorTest, TheFailureOfAnEarlierVersionIsNotBlamedOnTheDeployment) {
    diagnose("the old version crashes", "01d00000-0000-0000-0000-000000000000");
    EXPECT_EQ(run_on_terminal(1).find("crashes"), std::string::npos);
}

TEST_F(DeploymentMonitorTest, ATerminalShowsTheCauseAndEndsWithTheAddress) {
    diagnose("Task \"server\" exited with code 3", node_.alloc);
    last_status_ = "successful";
    allocs_.mutable_allocs(0)->set_client_status("running");
    answer<cluster::JobAllocationsRequest>("Job.Allocations", allocs_);
    cluster::AllocGetResponse alloc;
    auto& port = *alloc.mutable_alloc()->mutable_allocated_resources()->mutable_shared()->add_ports();
    port.set_host_ip("10.0.0.5");
    port.set_value(8080);
    answer<cluster::AllocGetRequest>("Alloc.Get", alloc);
    const auto text = run_on_terminal(0);
    shows(text, "web, version 0: deploying, 0/2 healthy (0s)\n  g[0] on worker1: Task restarting in 15s\n");
    shows(text, "\nTask \"server\" exited with code 3\nLast lines of its log");
    shows(text, "Ctrl-C stops watching");
    EXPECT_TRUE(text.ends_with("\033[2Kweb is healthy at 10.0.0.5:8080 on worker1\n")) << text;
    EXPECT_EQ(text.find("valuation"), std::string::npos);
}

TEST_F(DeploymentMonitorTest, ACommonMistakeGetsItsRemedy) {
    diagnose("The check of service \"web\" is failing: dial tcp 10.0.0.5:24306: connection refused",
             node_.alloc);
    shows(run_on_terminal(1), "refused\nNothing answers at the port yet.");
}

TEST_F(DeploymentMonitorTest, OnlyATerminalListsJobsWithTheirHealth) {
    diagnose("no such image", "");
    shows(on_terminal({"job", "status"}, 0), "web  service  degraded  0/2      <none>\n    no such image\n");
    shows(output({"job", "status"}),
          "Priority  Status   Submit Date\nweb  service  0         running  N/A\n");
}

TEST(TerminalTable, OmitsOnlyTheColumnsThatDoNotFit) {
    const std::vector<Row> rows = {{"ID", "Type", "Priority", "Reason"}, {"a", "batch", "50", "quota"}};
    const auto at = [&](size_t width) { return terminal_table(rows, width, {"Absent", "Priority", "Type"}); };
    EXPECT_EQ(at(27), table(rows));
    EXPECT_EQ(at(26), "ID  Type   Reason\na   batch  quota");
    EXPECT_EQ(at(5), "ID  Reason\na   quota");
    EXPECT_EQ(terminal_table(rows, 16, {"Priority", "Type"}, {"the team has no GPU left"}),
              "ID  Reason\na   quota\n    the team has\n    no GPU left");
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
