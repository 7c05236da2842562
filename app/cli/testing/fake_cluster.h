// SPDX-License-Identifier: Apache-2.0
// The real HTTP server over a fake cluster that serves responses recorded from Nomad
// (tests/golden/nomad/api), for testing command output.
#pragma once
#include <gtest/gtest.h>

#include "api/server/http_server.h"
#include "api/testing/fake_ports.h"
#include "base/log.h"
#include "cli/testing/deployments.h"
#include "cli/testing/namespaces.h"
#include "cli/testing/samples.h"
#include "proto/cluster/csi.pb.h"
#include "proto/cluster/dispatch.pb.h"
#include "proto/cluster/operator.pb.h"
#include "proto/cluster/scaling.pb.h"

namespace drover::cli::testing {

using api::testing::FakeCluster;
using api::testing::FakeNode;

class RecordedCluster {
 public:
    RecordedCluster() {
        log::configure({.level = log::Level::Off});
        fake_jobs();
        fake_evals();
        fake_nodes();
        fake_rest();
        fake_servers();
        fake_namespaces(cluster);
        fake_deployments(cluster);
        node.usage = one<model::AllocResourceUsage>("alloc-stats.json");
        auto& server_usage = *node.usage.mutable_tasks()->at("server").mutable_resource_usage();
        // Nodes with cgroup v2 also report pressure.
        server_usage.mutable_pressure_stats()->mutable_memory()->set_some(12.5);
        node.host = one<model::HostStats>("client-stats.json");
        auto& check = (*node.checks.mutable_by_id())["9f4e18fd0867cebb"];
        check.set_id("9f4e18fd0867cebb");
        check.set_check("alive");
        check.set_group("web.app[1]");
        check.set_service("web");
        check.set_mode("healthiness");
        check.set_status("failure");
        check.set_status_code(503);
        check.set_timestamp(1795248900);
        check.set_output("GET http://127.0.0.1:28675/: 503 down for repairs");
        google::protobuf::RepeatedPtrField<model::AllocFileInfo> files;
        all("fs-ls.json", files);
        node.files.assign(files.begin(), files.end());
        node.log_pieces = {"hello on 31627\n", "line 2\n", "line 3\n"};
        node.sections = {{"client", {{"node_id", node.id}, {"num_allocations", "2"}}}};
        node.plugins =
            R"({"Drivers":{},"Plugins":[{"Name":"exec","Type":"driver","Version":"0.1.0","APIVersion":"v0.1.0",)"
            R"("State":"healthy","Since":"2026-11-21T08:05:00Z","PID":4711,"Launches":2,"Reattached":false,)"
            R"("Bundled":true,"File":"/usr/lib/drover/plugins/drover-driver-exec","Reason":""},)"
            R"({"Name":"gpu","Type":"device","Version":"0.2.0","APIVersion":"v0.1.0","State":"backing off",)"
            R"("Since":"2026-11-21T08:14:58Z","PID":0,"Launches":7,"Reattached":false,"Bundled":false,)"
            R"("File":"/opt/plugins/gpu","Reason":"exited with code 3"}]})";
        api::HttpOptions options;
        options.bind = {"127.0.0.1:0"};
        options.cluster = &cluster;
        options.node = &node;
        options.server = true;
        auto started = api::HttpServer::start(std::move(options));
        EXPECT_TRUE(started);
        server = std::move(*started);
    }

    FakeCluster cluster;
    FakeNode node;
    std::unique_ptr<api::HttpServer> server;

 private:
    void fake_jobs();
    void fake_evals();
    void fake_nodes();
    void fake_rest();
    void fake_servers();

    int eval_polls_ = 0;
    int deployment_polls_ = 0;
};

inline void RecordedCluster::fake_jobs() {
    cluster.on<cluster::ListRequest, cluster::JobListResponse>(
        "Job.List", [](const auto& request) -> Result<cluster::JobListResponse> {
            cluster::JobListResponse response;
            all("jobs-list.json", *response.mutable_jobs());
            select(*response.mutable_jobs(), request.query().prefix());
            return response;
        });
    cluster.on<cluster::JobGetRequest, cluster::JobGetResponse>(
        "Job.Get", [](const auto& request) -> Result<cluster::JobGetResponse> {
            if (request.job_id() != "web" && request.job_id() != "can" && request.job_id() != "disp")
                return make_error(Code::NotFound, "job not found");
            cluster::JobGetResponse response;
            auto& job = *response.mutable_job();
            job = one<model::Job>("job.json");
            job.set_id(request.job_id());
            if (request.job_id() == "disp") {
                job.mutable_periodic()->set_enabled(true);
                job.mutable_periodic()->add_specs("30 9 * * *");
                job.mutable_periodic()->set_time_zone("Europe/Berlin");
            }
            return response;
        });
    cluster.on<cluster::JobGetRequest, cluster::JobSummaryResponse>(
        "Job.Summary", [](const auto&) -> Result<cluster::JobSummaryResponse> {
            cluster::JobSummaryResponse response;
            *response.mutable_summary() = one<model::JobSummary>("job-summary.json");
            return response;
        });
    cluster.on<cluster::JobAllocationsRequest, cluster::AllocListResponse>(
        "Job.Allocations", [](const auto& request) -> Result<cluster::AllocListResponse> {
            cluster::AllocListResponse response;
            all("job-allocations.json", *response.mutable_allocs());
            if (request.all()) response.add_allocs()->set_id("0fa00000-0000-0000-0000-000000000000");
            return response;
        });
    cluster.on<cluster::JobGetRequest, cluster::EvalListResponse>(
        "Job.Evaluations", [](const auto&) -> Result<cluster::EvalListResponse> {
            cluster::EvalListResponse response;
            *response.add_evals() = blocked_eval("", false);
            *response.add_evals() = blocked_eval("", true);
            return response;
        });
    cluster.on<cluster::JobGetRequest, cluster::DeploymentGetResponse>(
        "Job.LatestDeployment", [](const auto& request) -> Result<cluster::DeploymentGetResponse> {
            cluster::DeploymentGetResponse response;
            if (request.job_id() == "can") return response;  // this job has no deployment
            *response.mutable_deployment() = one<model::Deployment>("deployment.json");
            return response;
        });
    cluster.on<cluster::JobGetRequest, cluster::JobScaleStatusResponse>(
        "Scaling.Status", [](const auto&) -> Result<cluster::JobScaleStatusResponse> {
            return one<cluster::JobScaleStatusResponse>("job-scale.json");
        });
    cluster.on<cluster::JobScaleRequest, cluster::JobRegisterResponse>(
        "Scaling.Scale", [](const auto& request) -> Result<cluster::JobRegisterResponse> {
            if (request.count() > 9)
                return make_error(Code::InvalidArgument,
                                  "group count was greater than scaling policy maximum: {} > 9",
                                  request.count());
            cluster::JobRegisterResponse response;
            response.set_eval_id(fmt::format("{}-{}", request.target().at("Group"), request.count()));
            return response;
        });
    cluster.on<cluster::JobVersionsRequest, cluster::JobVersionsResponse>(
        "Job.Versions", [](const auto&) -> Result<cluster::JobVersionsResponse> {
            auto response = one<cluster::JobVersionsResponse>("job-versions.json");
            response.clear_meta();
            return response;
        });
    cluster.on<cluster::JobSubmissionRequest, cluster::JobSubmissionResponse>(
        "Job.Submission", [](const auto& request) -> Result<cluster::JobSubmissionResponse> {
            cluster::JobSubmissionResponse response;
            *response.mutable_submission() = one<model::JobSubmission>("job-submission.json");
            if (request.job_id() == "can") response.mutable_submission()->set_format("json");
            return response;
        });
    cluster.on<cluster::JobRegisterRequest, cluster::JobRegisterResponse>(
        "Job.Register", [](const auto& request) -> Result<cluster::JobRegisterResponse> {
            if (request.enforce_index() && request.job_modify_index() != 11)
                return make_error(Code::FailedPrecondition,
                                  "rpc error: (Enforcing job modify index {}: job exists with conflicting "
                                  "job modify index: 11)",
                                  request.job_modify_index());
            if (request.job().task_groups(0).tasks(0).driver().empty())
                return make_error(Code::InvalidArgument, "1 error occurred:\n\t* Missing task driver\n\n");
            cluster::JobRegisterResponse response;
            response.set_eval_id(request.job().id() == "big"
                                     ? "b963e611-edfb-1f28-d9c1-352f533970bb"
                                     : one<model::Evaluation>("evaluation.json").id());
            if (request.job().id() == "web")
                response.set_warnings(
                    "1 warning:\n\n* group \"app\" defines services, but no shutdown_delay");
            return response;
        });
    cluster.on<cluster::JobDeregisterRequest, cluster::JobDeregisterResponse>(
        "Job.Deregister", [](const auto&) -> Result<cluster::JobDeregisterResponse> {
            cluster::JobDeregisterResponse response;
            response.set_eval_id(one<model::Evaluation>("evaluation.json").id());
            return response;
        });
    cluster.on<cluster::JobDispatchRequest, cluster::JobDispatchResponse>(
        "Dispatch.Job", [](const auto& request) -> Result<cluster::JobDispatchResponse> {
            if (!request.meta().contains("who"))
                return make_error(Code::InvalidArgument,
                                  "Dispatch did not provide required meta keys: [who]");
            cluster::JobDispatchResponse response;
            response.set_dispatched_job_id(
                fmt::format("{}/dispatch-1795248615-{}", request.job_id(), request.payload()));
            if (request.idempotency_token().empty())
                response.set_eval_id(one<model::Evaluation>("evaluation.json").id());
            return response;
        });
    cluster.on<cluster::PeriodicForceRequest, cluster::PeriodicForceResponse>(
        "Dispatch.ForcePeriodic", [](const auto&) -> Result<cluster::PeriodicForceResponse> {
            cluster::PeriodicForceResponse response;
            response.set_eval_id(one<model::Evaluation>("evaluation.json").id());
            return response;
        });
    cluster.on<cluster::JobPlanRequest, cluster::JobPlanResponse>(
        "Job.Plan", [](const auto& request) -> Result<cluster::JobPlanResponse> {
            bool big = request.job().id() == "big";
            auto plan = one<cluster::JobPlanResponse>(big ? "plan-failed-placement.json" : "plan.json");
            cluster::JobPlanResponse response;
            *response.mutable_annotations() = plan.annotations();
            *response.mutable_failed_tg_allocs() = plan.failed_tg_allocs();
            *response.mutable_diff() = plan.diff();
            response.set_job_modify_index(plan.job_modify_index());
            response.set_index(plan.job_modify_index());
            response.set_warnings(plan.warnings());
            add_shortages(*response.mutable_failed_tg_allocs());
            if (request.explain() && !big) {
                auto& alloc = *response.add_explained();
                alloc = one<model::Allocation>("allocation.json");
                for (auto& score : *alloc.mutable_metrics()->mutable_score_meta_data())
                    score.set_node_name("ref1");
            }
            return response;
        });
    cluster.on<cluster::JobValidateRequest, cluster::JobValidateResponse>(
        "Job.Validate", [](const auto& request) -> Result<cluster::JobValidateResponse> {
            cluster::JobValidateResponse response;
            if (request.job().task_groups(0).tasks(0).driver().empty())
                response.set_error("1 error occurred:\n\t* Missing task driver\n\n");
            return response;
        });
}

inline void RecordedCluster::fake_evals() {
    cluster.on<cluster::EvalListRequest, cluster::EvalListResponse>(
        "Eval.List", [](const auto& request) -> Result<cluster::EvalListResponse> {
            cluster::EvalListResponse response;
            *response.add_evals() = one<model::Evaluation>("evaluation.json");
            *response.add_evals() = blocked_eval("", false);
            *response.add_evals() = blocked_eval("", true);
            select(*response.mutable_evals(), request.query().prefix());
            if (request.query().per_page() > 0) response.mutable_meta()->set_next_token("12.c9");
            return response;
        });
    // The evaluation is pending on the first request and complete on the following blocking query.
    cluster.on<cluster::EvalGetRequest, cluster::EvalGetResponse>(
        "Eval.Get", [this](const auto& request) -> Result<cluster::EvalGetResponse> {
            cluster::EvalGetResponse response;
            auto& eval = *response.mutable_eval();
            eval = one<model::Evaluation>("evaluation.json");
            if (request.eval_id() != eval.id()) eval = blocked_eval(request.eval_id(), false);
            response.mutable_meta()->set_index(static_cast<uint64_t>(++eval_polls_));
            if (request.query().min_index() == 0 && !request.related()) {
                eval.set_status("pending");
                eval.clear_deployment_id();
                eval.clear_failed_tg_allocs();
            }
            return response;
        });
    cluster.on<cluster::EvalGetRequest, cluster::AllocListResponse>(
        "Eval.Allocations", [this](const auto& request) -> Result<cluster::AllocListResponse> {
            cluster::AllocListResponse response;
            if (request.eval_id() != one<model::Evaluation>("evaluation.json").id()) return response;
            all("job-allocations.json", *response.mutable_allocs());
            response.mutable_allocs()->DeleteSubrange(1, response.allocs_size() - 1);
            auto& alloc = *response.mutable_allocs(0);
            alloc.set_create_index(1'000'000);
            alloc.set_desired_status("run");
            alloc.set_client_status(eval_polls_ % 2 == 1 ? "pending" : "running");
            alloc.set_client_description("Tasks are running");
            return response;
        });
    cluster.on<cluster::DeploymentGetRequest, cluster::DeploymentGetResponse>(
        "Deployment.Get", [this](const auto& request) -> Result<cluster::DeploymentGetResponse> {
            cluster::DeploymentGetResponse response;
            auto& deployment = *response.mutable_deployment();
            deployment = one<model::Deployment>("deployment.json");
            response.mutable_meta()->set_index(static_cast<uint64_t>(++deployment_polls_));
            if (request.deployment_id() == waiting_deployment().id()) {
                deployment = waiting_deployment();
                if (request.query().min_index() > 0) deployment.set_status("cancelled");
            } else if (request.query().min_index() == 0) {
                deployment.set_status("running");
                deployment.set_status_description("Deployment is running");
            }
            return response;
        });
    cluster.on<cluster::ListRequest, cluster::DeploymentListResponse>(
        "Deployment.List", [](const auto& request) -> Result<cluster::DeploymentListResponse> {
            cluster::DeploymentListResponse response;
            *response.add_deployments() = one<model::Deployment>("deployment.json");
            *response.add_deployments() = waiting_deployment();
            select(*response.mutable_deployments(), request.query().prefix());
            return response;
        });
}

inline void RecordedCluster::fake_nodes() {
    cluster.on<cluster::NodeListRequest, cluster::NodeListResponse>(
        "Node.List", [](const auto& request) -> Result<cluster::NodeListResponse> {
            if (request.query().prefix().find_first_not_of("0123456789abcdef-") != std::string::npos)
                return make_error(
                    Code::Internal,
                    "node lookup failed: index error: Invalid UUID: encoding/hex: invalid byte: U+007A 'z'");
            cluster::NodeListResponse response;
            all("nodes-list.json", *response.mutable_nodes());
            select(*response.mutable_nodes(), request.query().prefix());
            if (request.query().per_page() > 0) response.mutable_meta()->set_next_token("c9");
            return response;
        });
    cluster.on<cluster::NodeGetRequest, cluster::NodeGetResponse>(
        "Node.Get", [](const auto&) -> Result<cluster::NodeGetResponse> {
            cluster::NodeGetResponse response;
            *response.mutable_node() = one<model::Node>("node.json");
            return response;
        });
    cluster.on<cluster::NodeGetRequest, cluster::AllocGetManyResponse>(
        "Node.Allocations", [](const auto&) -> Result<cluster::AllocGetManyResponse> {
            cluster::AllocGetManyResponse response;
            *response.add_allocs() = one<model::Allocation>("allocation.json");
            return response;
        });
    cluster.on<cluster::NodeUpdateEligibilityRequest, cluster::NodeUpdateResponse>(
        "Node.UpdateEligibility",
        [](const auto&) -> Result<cluster::NodeUpdateResponse> { return cluster::NodeUpdateResponse(); });
    cluster.on<cluster::NodeUpdateDrainRequest, cluster::NodeUpdateResponse>(
        "Node.UpdateDrain",
        [](const auto&) -> Result<cluster::NodeUpdateResponse> { return cluster::NodeUpdateResponse(); });
}

inline void RecordedCluster::fake_servers() {
    cluster.on<cluster::ListRequest, cluster::RaftConfiguration>(
        "Operator.Peers", [](const auto&) -> Result<cluster::RaftConfiguration> {
            return one<cluster::RaftConfiguration>("raft-config.json");
        });
    cluster.on<cluster::RemovePeerRequest, cluster::WriteMeta>(
        "Operator.RemovePeer", [](const auto& request) -> Result<cluster::WriteMeta> {
            if (request.id() == one<cluster::RaftConfiguration>("raft-config.json").servers(0).id())
                return cluster::WriteMeta();
            return make_error(Code::NotFound, "{} is not a server of this cluster", request.id());
        });
    cluster.on<cluster::TransferLeadershipRequest, cluster::TransferLeadershipResponse>(
        "Operator.TransferLeadership", [](const auto&) -> Result<cluster::TransferLeadershipResponse> {
            return cluster::TransferLeadershipResponse();
        });
    cluster.on<cluster::ListRequest, cluster::OperatorHealth>(
        "Operator.Health", [](const auto&) -> Result<cluster::OperatorHealth> {
            return one<cluster::OperatorHealth>("autopilot-health.json");
        });
    cluster.on<cluster::ListRequest, cluster::AutopilotResponse>(
        "Operator.Autopilot", [](const auto&) -> Result<cluster::AutopilotResponse> {
            cluster::AutopilotResponse response;
            auto& config = *response.mutable_autopilot();
            config.set_cleanup_dead_servers(true);
            config.set_last_contact_threshold(200 * kMillisecond);
            config.set_max_trailing_logs(250);
            config.set_server_stabilization_time(10 * kSecond);
            config.set_modify_index(4);
            return response;
        });
    cluster.on<cluster::SetAutopilotRequest, cluster::SetAutopilotResponse>(
        "Operator.SetAutopilot", [](const auto& request) -> Result<cluster::SetAutopilotResponse> {
            // Simulate a check-and-set conflict when the request changes min_quorum.
            cluster::SetAutopilotResponse response;
            response.set_updated(request.autopilot().min_quorum() == 0 && request.cas_index() == 4 &&
                                 request.autopilot().max_trailing_logs() == 250);
            return response;
        });
}

inline void RecordedCluster::fake_rest() {
    node.id = one<model::Node>("node.json").id();
    node.alloc = one<model::Allocation>("allocation.json").id();
    cluster.on<cluster::AllocListRequest, cluster::AllocListResponse>(
        "Alloc.List", [](const auto& request) -> Result<cluster::AllocListResponse> {
            cluster::AllocListResponse response;
            all("job-allocations.json", *response.mutable_allocs());
            auto alloc = one<model::Allocation>("allocation.json");
            bool listed = false;
            for (const auto& stub : response.allocs()) listed |= stub.id() == alloc.id();
            if (!listed) response.add_allocs()->set_id(alloc.id());
            select(*response.mutable_allocs(), request.query().prefix());
            return response;
        });
    cluster.on<cluster::AllocGetRequest, cluster::AllocGetResponse>(
        "Alloc.Get", [](const auto& request) -> Result<cluster::AllocGetResponse> {
            cluster::AllocGetResponse response;
            *response.mutable_alloc() = one<model::Allocation>("allocation.json");
            if (response.alloc().id() != request.alloc_id())
                return make_error(Code::NotFound, "alloc not found");
            return response;
        });
    cluster.on<cluster::AllocStopRequest, cluster::AllocStopResponse>(
        "Alloc.Stop", [](const auto&) -> Result<cluster::AllocStopResponse> {
            cluster::AllocStopResponse response;
            response.set_eval_id(one<model::Evaluation>("evaluation.json").id());
            return response;
        });
    cluster.on<cluster::StatusRequest, cluster::LeaderResponse>(
        "Cluster.Leader", [](const auto&) -> Result<cluster::LeaderResponse> {
            cluster::LeaderResponse response;
            response.set_address("127.0.0.1:14647");
            return response;
        });
    cluster.on<cluster::StatusRequest, model::ServerMembers>(
        "Cluster.Members", [](const auto&) -> Result<model::ServerMembers> {
            return one<model::ServerMembers>("agent-members.json");
        });
    cluster.on<cluster::FindServerRequest, cluster::FindServerResponse>(
        "Cluster.FindServer", [](const auto& request) -> Result<cluster::FindServerResponse> {
            return make_error(Code::NotFound, "unknown server {:?}", request.server_id());
        });
    cluster.on<cluster::StatusRequest, cluster::StatsResponse>(
        "Cluster.Stats", [](const auto&) -> Result<cluster::StatsResponse> {
            cluster::StatsResponse response;
            (*(*response.mutable_sections())["nomad"].mutable_values())["leader"] = "true";
            return response;
        });
    cluster.on<cluster::StatusRequest, cluster::WriteMeta>(
        "Cluster.GarbageCollect",
        [](const auto&) -> Result<cluster::WriteMeta> { return cluster::WriteMeta(); });
    cluster.on<cluster::ListRequest, cluster::SchedulerConfigResponse>(
        "Cluster.SchedulerConfig", [](const auto&) -> Result<cluster::SchedulerConfigResponse> {
            auto response = one<cluster::SchedulerConfigResponse>("scheduler-config.json");
            response.clear_meta();
            return response;
        });
    cluster.on<cluster::ListRequest, cluster::NamespaceListResponse>(
        "Cluster.Namespaces", [](const auto& request) -> Result<cluster::NamespaceListResponse> {
            cluster::NamespaceListResponse response;
            if (has_prefix("default", request.query().prefix()))
                all("namespaces.json", *response.mutable_namespaces());
            if (has_prefix("team", request.query().prefix())) *response.add_namespaces() = team_namespace();
            return response;
        });
    cluster.on<cluster::ListRequest, cluster::ServiceListResponse>(
        "Service.List", [](const auto& request) -> Result<cluster::ServiceListResponse> {
            cluster::ServiceListResponse response;
            all("services.json", *response.mutable_namespaces());
            auto& services = *response.mutable_namespaces(0)->mutable_services();
            services.Add()->set_service_name("web-admin");
            for (int i = services.size() - 1; i >= 0; --i)
                if (!has_prefix(services[i].service_name(), request.query().prefix()))
                    services.DeleteSubrange(i, 1);
            if (services.empty()) response.clear_namespaces();
            return response;
        });
    cluster.on<cluster::ServiceInstancesRequest, cluster::ServiceInstancesResponse>(
        "Service.Instances", [](const auto& request) -> Result<cluster::ServiceInstancesResponse> {
            cluster::ServiceInstancesResponse response;
            if (request.service_name() != "web") return response;
            all("service-web.json", *response.mutable_services());
            for (auto& service : *response.mutable_services()) service.set_status("passing");
            auto& sick = *response.mutable_services(0);
            sick.set_status("critical");
            sick.add_checks()->set_name("alive");
            sick.mutable_checks(0)->set_status("critical");
            sick.mutable_checks(0)->set_output("connection refused\n");
            if (request.query().per_page() > 0)
                response.mutable_meta()->set_next_token("default._nomad-task-1");
            return response;
        });
    cluster.on<cluster::ServiceDeleteRequest, cluster::WriteMeta>(
        "Service.Delete", [](const auto& request) -> Result<cluster::WriteMeta> {
            if (request.id() != "_nomad-task-1")
                return make_error(Code::NotFound, "service registration not found");
            return cluster::WriteMeta();
        });
    cluster.on<cluster::CSIQuery, cluster::CSIPluginsResponse>(
        "CSI.ListPlugins", [](const auto&) -> Result<cluster::CSIPluginsResponse> { return {}; });
    cluster.on<cluster::SearchRequest, cluster::SearchResponse>(
        "Cluster.Search", [](const auto& request) -> Result<cluster::SearchResponse> {
            cluster::SearchResponse response;
            if (request.prefix() == "web") (*response.mutable_contexts())["jobs"].add_ids("web");
            if (request.prefix() == "c9") {
                (*response.mutable_contexts())["nodes"].add_ids("c91e127f");
                (*response.mutable_contexts())["evals"].add_ids("c9aaaaaa");
            }
            return response;
        });
}

}  // namespace drover::cli::testing
