// SPDX-License-Identifier: Apache-2.0
// What the status verbs show of things that the recorded answers of golden_test.cpp have not: volumes, host
// networks, devices, static ports, reschedules.
#include <gtest/gtest.h>

#include "base/clock.h"
#include "cli/output/show.h"
#include "cli/testing/fake_agent.h"
#include "proto/cluster/queue.pb.h"
#include "proto/cluster/runs.pb.h"
#include "proto/cluster/scaling.pb.h"

namespace drover::cli {
namespace {

using testing::kId;
using testing::shows;
using StatusTest = testing::FakeAgent;

TEST_F(StatusTest, ANodesVolumesNetworksAndDevices) {
    cluster::NodeListResponse list;
    list.add_nodes()->set_id(kId);
    answer<cluster::NodeListRequest>("Node.List", list);
    answer<cluster::NodeGetRequest>("Node.Allocations", cluster::AllocGetManyResponse());
    cluster::NodeGetResponse response;
    auto& node = *response.mutable_node();
    node.set_id(kId);
    auto& volume = (*node.mutable_host_volumes())["data"];
    volume.set_path("/srv/data");
    volume.set_read_only(true);
    auto& network = (*node.mutable_host_networks())["public"];
    network.set_cidr("203.0.113.0/24");
    network.set_interface("eth1");
    network.set_reserved_ports("22,80");
    auto& event = *node.add_events();
    event.set_message("Healthy");
    (*event.mutable_details())["driver"] = "exec";
    node.mutable_node_resources()->mutable_cpu()->set_cpu_shares(5000);
    node.mutable_reserved_resources()->mutable_cpu()->set_cpu_shares(1000);
    auto& gpu = *node.mutable_node_resources()->add_devices();
    gpu.set_vendor("nvidia");
    gpu.set_type("gpu");
    gpu.set_name("H200");
    auto& memory = (*gpu.mutable_attributes())["memory"];
    memory.set_int_(143771);
    memory.set_unit("MiB");
    (*gpu.mutable_attributes())["clock"].set_float_(1980.5);
    answer<cluster::NodeGetRequest>("Node.Get", response);
    node_.host.set_cpu_ticks_consumed(500);

    const auto text = output({"node", "status", "-verbose", kId});
    shows(text, "\nHost Volumes\nName  ReadOnly  Source\ndata  true      /srv/data\n");
    shows(text,
          "\nHost Networks\nName    CIDR            Interface  ReservedPorts\n"
          "public  203.0.113.0/24  eth1       22,80\n");
    shows(text, "Healthy  driver: exec\n");
    shows(text, "\nDevice Group Attributes\nDevice Group = nvidia/gpu/H200\nclock        = 1980.5\n"
                "memory       = 143771 MiB\n");
    shows(text, "\n0/4000 MHz ");    // what allocations use of what they may
    shows(text, "\n500/5000 MHz ");  // and the host of all it has
}

TEST_F(StatusTest, ServersThatAreOpenToEverybody) {
    model::ServerMembers members;
    for (const char* name : {"a.global", "b.global", "c.global"}) {
        auto& member = *members.add_members();
        member.set_name(name);
        member.set_status("alive");
        if (name[0] != 'b') (*member.mutable_tags())["http"] = "open";
    }
    answer<cluster::StatusRequest>("Cluster.Members", members);
    testing::Console console;
    EXPECT_EQ(run_command_line({"server", "members"}, console.streams), 0) << console.both;
    shows(console.err, "the HTTP port of a.global, c.global has full access");
    EXPECT_EQ(console.out.find("HTTP"), std::string::npos);  // scripts read that
}

TEST_F(StatusTest, AnAllocationsVolumesAndStaticPorts) {
    cluster::AllocListResponse list;
    list.add_allocs()->set_id(kId);
    answer<cluster::AllocListRequest>("Alloc.List", list);
    cluster::AllocGetResponse response;
    auto& alloc = *response.mutable_alloc();
    alloc.set_id(kId);
    alloc.set_task_group("g");
    (*alloc.mutable_task_states())["t"].set_state("dead");
    auto& group = *alloc.mutable_job()->add_task_groups();
    group.set_name("g");
    group.add_networks()->add_reserved_ports()->set_label("http");
    (*group.mutable_volumes())["files"].set_type("host");
    auto& task = *group.add_tasks();
    task.set_name("t");
    task.add_volume_mounts()->set_volume("files");
    auto& port = *alloc.mutable_allocated_resources()->mutable_shared()->add_ports();
    port.set_label("http");
    port.set_host_ip("10.0.0.1");
    port.set_value(80);
    answer<cluster::AllocGetRequest>("Alloc.Get", response);

    const auto text = output({"alloc", "status", kId});
    shows(text, "\nLabel  Dynamic  Address\n*http  yes      10.0.0.1:80\n");
    shows(text, "\n\nHost Volumes:\nID     Read Only\nfiles  false\n\nTask Events:\n");
}

TEST_F(StatusTest, ScalingOrRevertingWithoutAnEvaluationIsConfirmed) {
    cluster::JobListResponse list;
    list.add_jobs()->set_id("nightly");
    answer<cluster::ListRequest>("Job.List", list);
    answer<cluster::JobScaleRequest>("Scaling.Scale", cluster::JobRegisterResponse());
    answer<cluster::JobRevertRequest>("Job.Revert", cluster::JobRegisterResponse());
    shows(output({"job", "scale", "nightly", "g", "2"}), "Scaled group \"g\" of job \"nightly\" to 2.");
    EXPECT_EQ(output({"job", "revert", "nightly", "1"}), "Reverted job \"nightly\" to version 1\n");
}

TEST_F(StatusTest, AJobsNextRescheduleOfEachGroup) {
    testing::Console now;
    cluster::JobListResponse list;
    list.add_jobs()->set_id("j");
    list.mutable_jobs(0)->set_namespace_("default");
    answer<cluster::ListRequest>("Job.List", list);
    cluster::JobGetResponse job;
    job.mutable_job()->set_id("j");
    answer<cluster::JobGetRequest>("Job.Get", job);
    cluster::JobSummaryResponse summary;
    summary.mutable_summary()->set_job_id("j");
    answer<cluster::JobGetRequest>("Job.Summary", summary);
    answer<cluster::JobGetRequest>("Job.LatestDeployment", cluster::DeploymentGetResponse());
    cluster::AllocListResponse allocs;
    cluster::EvalListResponse evals;
    for (int i = 1; i <= 3; ++i) {
        auto& alloc = *allocs.add_allocs();
        alloc.set_task_group("g");
        alloc.set_modify_time(i == 2 ? 9 : i);  // the second is the newest
        alloc.set_followup_eval_id(fmt::format("{}0000000-0000-0000-0000-000000000000", i));
        auto& eval = *evals.add_evals();
        eval.set_id(alloc.followup_eval_id());
        eval.set_status("pending");
        eval.set_wait_until(now.streams.clock() + i * kMinute);
    }
    answer<cluster::JobAllocationsRequest>("Job.Allocations", allocs);
    answer<cluster::JobGetRequest>("Job.Evaluations", evals);
    shows(output({"job", "status", "j"}),
          "\nFuture Rescheduling Attempts\nTask Group  Eval ID   Eval Time\n"
          "g           20000000  2m from now\n\nAllocations\n");
}

std::string terminal_screen(const std::vector<std::string>& line, int expected_code = 0) {
    testing::Console console;
    console.streams.out_is_terminal = console.streams.err_is_terminal = true;
    console.streams.columns = [] { return size_t{80}; };
    EXPECT_EQ(run_command_line(line, console.streams), expected_code) << console.both;
    return console.both;
}

// Version 1 of a service has failed, and version 2 is rolling it back.
class RollbackTest : public testing::FakeAgent {
 protected:
    void SetUp() override {
        FakeAgent::SetUp();
        cluster::JobListResponse list;
        auto& stub = *list.add_jobs();
        stub.set_id("web");
        stub.mutable_health()->set_status("deploying");
        stub.mutable_health()->set_desired(2);
        stub.mutable_health()->set_running(2);
        for (const char* method : {"Job.List", "Job.ListWithHealth"})
            answer<cluster::ListRequest>(method, list);
        cluster::JobGetResponse job;
        job.mutable_job()->set_id("web");
        job.mutable_job()->set_type("service");
        job.mutable_job()->set_version(2);
        answer<cluster::JobGetRequest>("Job.Get", job);
        cluster::JobSummaryResponse summary;
        summary.mutable_summary()->set_job_id("web");
        answer<cluster::JobGetRequest>("Job.Summary", summary);
        answer<cluster::JobGetRequest>("Job.Evaluations", cluster::EvalListResponse());

        cluster::DeploymentGetResponse latest;
        latest.mutable_deployment()->set_id(kId);
        latest.mutable_deployment()->set_status("running");
        latest.mutable_deployment()->set_job_version(2);
        (*latest.mutable_deployment()->mutable_task_groups())["g"].set_desired_total(2);
        answer<cluster::JobGetRequest>("Job.LatestDeployment", latest);
        cluster::DeploymentListResponse deployments;
        auto& failed = *deployments.add_deployments();
        failed.set_job_version(1);
        failed.set_status("failed");
        failed.set_status_description("Failed - rolling back");
        (*failed.mutable_task_groups())["g"].set_auto_revert(true);
        *deployments.add_deployments() = latest.deployment();
        deployments.mutable_deployments(1)->set_create_index(9);
        answer<cluster::JobAllocationsRequest>("Job.Deployments", deployments);

        cluster::AllocListResponse allocs;
        auto& alloc = *allocs.add_allocs();
        alloc.set_id(kId);
        alloc.set_job_version(1);
        auto& task = (*alloc.mutable_task_states())["server"];
        task.add_events()->set_type("Terminated");
        task.mutable_events(0)->set_display_message("Exit Code: 3");
        task.add_events()->set_type("Not Restarting");
        answer<cluster::JobAllocationsRequest>("Job.Allocations", allocs);
    }
};

TEST_F(RollbackTest, ATerminalShowsTheHealthyReplicasAndTheCause) {
    const auto screen = terminal_screen({"job", "status", "web"});
    shows(screen, "web: deploying (2/2 running; 0/2 of version 2 healthy)\n");
    shows(screen,
          "Failed - rolling back\nIts task \"server\" reported: Terminated: Exit Code: 3\n"
          "For details: drover alloc status c91e127f\n");
    EXPECT_FALSE(output({"job", "status", "web"}).contains("rolling back"));
}

TEST_F(RollbackTest, TheHistoryOnATerminalNamesTheRollback) {
    cluster::JobVersionsResponse versions;
    for (const uint64_t version : {2U, 1U}) versions.add_versions()->set_version(version);
    answer<cluster::JobVersionsRequest>("Job.Versions", versions);
    const auto screen = terminal_screen({"job", "history", "web"});
    shows(screen, "= running (an automatic rollback)\n");
    shows(screen, "= Failed\n");
    EXPECT_FALSE(output({"job", "history", "web"}).contains("Deployment"));
}

TEST_F(StatusTest, ATerminalSaysWhyEachRunWaits) {
    cluster::RunListResponse runs;
    for (const char* id : {"first", "second"}) runs.add_runs()->set_job_id(id);
    (*runs.mutable_runs(0)->mutable_counts())["waiting"] = 1;
    answer<cluster::RunListRequest>("Runs.List", runs);
    cluster::QueueResponse response;
    response.mutable_queue()->set_length(3);
    auto& queued = *response.mutable_queue()->add_jobs();
    queued.set_job_id("first");
    queued.set_position(2);
    queued.set_description("its quota is used up");
    answer<cluster::QueueRequest>("Queue.List", response);
    shows(terminal_screen({"runs"}),
          "\n    Position 2 of 3 in the batch queue; its quota is used up\nsecond");
    EXPECT_FALSE(output({"runs"}).contains("Position"));
}

TEST_F(StatusTest, AMistakeInTheArgumentsShowsExamplesOnATerminal) {
    shows(terminal_screen({"job", "scale", "web", "g=3"}, 1),
          "\nUsage: drover job scale [options] <job> [<group>] <count>\n\nExamples:\n"
          "  # Run three instances\n  drover job scale web 3\n");
    shows(terminal_screen({"quota", "status"}, 1), "run `drover quota list`");
    shows(terminal_screen({"job", "run", "-f", "web.hcl"}, 1), "Unknown flag -f\n");
}

TEST_F(StatusTest, ATerminalSuggestsASimilarJob) {
    cluster_.on<cluster::ListRequest, cluster::JobListResponse>(
        "Job.List", [](const auto& request) -> Result<cluster::JobListResponse> {
            cluster::JobListResponse list;
            if (request.query().prefix().empty()) list.add_jobs()->set_id("example");
            return list;
        });
    shows(terminal_screen({"job", "history", "exmaple"}, 1), "found. Did you mean \"example\"?\n");
}

TEST(PlacementFailures, TellWhatWasAskedForAndWhatTheNodesHave) {
    model::AllocationMetric metrics;
    metrics.set_nodes_evaluated(5);
    (*metrics.mutable_dimension_exhausted())["memory"] = 4;
    auto& memory = *metrics.add_shortages();
    memory.set_what("memory");
    memory.set_asked(512);
    memory.set_free(310);
    memory.set_unit("MB");
    memory.set_nodes(4);
    auto& device = *metrics.add_shortages();
    device.set_what("device gpu");
    device.set_asked(2);
    device.set_nodes(1);
    auto& kernel = *metrics.add_shortages();
    kernel.set_what("${attr.kernel.name} = plan9");
    kernel.add_found("linux");
    kernel.add_found("darwin");
    auto& port = *metrics.add_shortages();
    port.set_what("port 80");
    port.add_found("taken by job web");
    EXPECT_EQ(metrics_text(metrics, false, ""),
              "* Dimension \"memory\" exhausted on 4 nodes\n"
              "* memory: 512 MB requested, 310 MB free on the best of 4 nodes\n"
              "* device gpu: 2 requested, 0 free on 1 node\n"
              "* ${attr.kernel.name} = plan9: found linux, darwin\n"
              "* port 80: taken by job web");
}

}  // namespace
}  // namespace drover::cli
