// SPDX-License-Identifier: Apache-2.0
// /v1/jobs, /v1/job/**, /v1/validate/job, /v1/scaling. Parsing of HCL (/v1/jobs/parse) is in parse.cpp.
#include "api/routes/dispatch.h"
#include "api/routes/exec.h"
#include "api/routes/multiregion.h"
#include "api/routes/parse.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "proto/cluster/dispatch.pb.h"
#include "proto/cluster/job_statuses.pb.h"
#include "proto/cluster/job_versions.pb.h"
#include "proto/cluster/scaling.pb.h"

namespace drover::api {
namespace {

using cluster::JobRegisterResponse;

void list_jobs(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    bool health = false;
    if (!read_flag(exchange, "health", health) || !read_query(exchange, *request.mutable_query())) return;
    answer_list<cluster::JobListResponse>(exchange, health ? "Job.ListWithHealth" : "Job.List",
                                          std::move(request), &cluster::JobListResponse::jobs);
}

// Jobs that the body names bring their own namespaces.
void job_statuses(const ExchangePtr& exchange) {
    cluster::JobStatusesRequest request;
    if (!trim(exchange->request.body).empty()) {
        if (!read_body(exchange, request)) return;
        if (request.jobs().empty())
            return exchange->fail(400,
                                  R"(no jobs in request: expected {"Jobs": [{"ID": "web"}]} or no body)");
    }
    bool children = false;
    auto& query = *request.mutable_query();
    if (!read_flag(exchange, "include_children", children) || !read_query(exchange, query)) return;
    if (children) request.set_include_children(true);
    std::set<std::string> spaces;
    for (const auto& job : request.jobs())
        spaces.insert(job.namespace_().empty() ? "default" : job.namespace_());
    if (!spaces.empty()) query.set_per_page(0);
    if (spaces.size() == 1) query.set_namespace_(*spaces.begin());
    if (spaces.size() > 1 && (query.namespace_().empty() || query.namespace_() == "default"))
        query.set_namespace_("*");
    answer_list<cluster::JobStatusesResponse>(exchange, "JobStatuses.List", std::move(request),
                                              &cluster::JobStatusesResponse::jobs);
}

bool job_query(const ExchangePtr& exchange, cluster::JobGetRequest& request) {
    request.set_job_id(exchange->args[0]);
    return read_query(exchange, *request.mutable_query());
}

void latest_deployment(const ExchangePtr& exchange) {
    cluster::JobGetRequest request;
    if (!job_query(exchange, request)) return;
    ask<cluster::DeploymentGetResponse>(
        exchange, "Job.LatestDeployment", std::move(request), [](const ExchangePtr& on, auto& response) {
            on->reply_json(response.has_deployment() ? model::json::encode(response.deployment()) : "null",
                           meta_headers(response.meta()));
        });
}

void versions(const ExchangePtr& exchange) {
    cluster::JobVersionsRequest request;
    bool diffs = false;
    if (!read_flag(exchange, "diffs", diffs) || !read_query(exchange, *request.mutable_query())) return;
    const auto base_text = exchange->request.param_or("diff_version", "");
    const auto base = parse_uint(base_text);
    if (!base_text.empty() && !base)
        return exchange->fail(400, fmt::format("invalid diff_version \"{}\": expected a number", base_text));
    request.set_job_id(exchange->args[0]);
    request.set_diffs(diffs);
    if (base) request.set_diff_version(*base);
    request.set_diff_tag(exchange->request.param_or("diff_tag", ""));
    ports::call<cluster::JobVersionsResponse>(
        exchange->cluster(), "Job.Versions", std::move(request),
        [exchange](const Result<cluster::JobVersionsResponse>& response) {
            if (!response && response.error().code() == Code::OutOfRange)
                return exchange->fail(400, response.error());
            if (!response) return exchange->fail(response.error());
            if (response->versions().empty())
                return exchange->fail(404, "job versions not found", meta_headers(response->meta()));
            answer_read(exchange, *response);
        },
        exchange->cancel);
}

void tag_version(const ExchangePtr& exchange) {
    cluster::JobTagRequest request;
    if (!trim(exchange->request.body).empty() && !read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    request.set_job_id(exchange->args[0]);
    request.set_name(exchange->args[1]);
    request.set_unset(exchange->request.method == "DELETE");
    ask<cluster::JobTagResponse>(exchange, "JobVersions.Tag", std::move(request), answer_json);
}

void set_stable(const ExchangePtr& exchange) {
    cluster::JobStabilityRequest request;
    if (!read_body(exchange, request)) return;
    if (request.job_id() != exchange->args[0]) return exchange->fail(400, "Job ID does not match");
    read_write(exchange, *request.mutable_write());
    ask<cluster::WriteMeta>(exchange, "JobVersions.SetStable", std::move(request), answer_json);
}

void list_actions(const ExchangePtr& exchange) {
    cluster::JobGetRequest request;
    if (!job_query(exchange, request)) return;
    ask<cluster::JobGetResponse>(
        exchange, "Job.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_job()) return on->fail(404, "job not found", meta_headers(response.meta()));
            google::protobuf::RepeatedPtrField<cluster::JobAction> rows;
            for (const auto& group : response.job().task_groups())
                for (const auto& task : group.tasks())
                    for (const auto& action : task.actions()) {
                        auto& row = *rows.Add();
                        row.set_name(action.name());
                        row.set_command(action.command());
                        *row.mutable_args() = action.args();
                        row.set_task_name(task.name());
                        row.set_task_group_name(group.name());
                    }
            on->reply_json(model::json::encode_list(rows), meta_headers(response.meta()));
        });
}

void submission(const ExchangePtr& exchange) {
    cluster::JobSubmissionRequest request;
    auto version = parse_uint(exchange->request.param_or("version", ""));
    if (!version)
        return exchange->fail(400, "Unable to parse job version parameter \"version\": expected a number");
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_job_id(exchange->args[0]);
    request.set_version(*version);
    ask<cluster::JobSubmissionResponse>(
        exchange, "Job.Submission", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_submission())
                return on->fail(404, "job source not found", meta_headers(response.meta()));
            on->reply_json(model::json::encode(response.submission()), meta_headers(response.meta()));
        });
}

bool check_job(const ExchangePtr& exchange, const model::Job& job, bool present) {
    std::string_view problem;
    if (!present)
        problem = "Job must be specified";
    else if (job.id().empty())
        problem = "Job ID must be specified";
    else if (!exchange->args.empty() && exchange->args[0] != job.id())
        problem = "Job ID does not match name";
    if (problem.empty()) return true;
    exchange->fail(400, problem);
    return false;
}

// Reads a request that contains a job. The query's namespace overrides the request body's, which overrides
// the job's. The job's region overrides the other two. The region "global" is also what Nomad's clients write
// into jobs that name none.
template <class Req>
bool read_job(const ExchangePtr& exchange, Req& request) {
    constexpr bool kValidating = std::is_same_v<Req, cluster::JobValidateRequest>;
    if (!read_body(exchange, request)) return false;
    // Validation reports a missing ID among its findings.
    if (!(kValidating && request.has_job()) && !check_job(exchange, request.job(), request.has_job()))
        return false;
    read_write(exchange, *request.mutable_write());
    // Servers use the job's namespace if it has one. Validation never overrides it, as in Nomad.
    if (!request.write().namespace_().empty() && !kValidating)
        request.mutable_job()->set_namespace_(request.write().namespace_());
    if (!request.job().namespace_().empty())
        request.mutable_write()->set_namespace_(request.job().namespace_());
    if (const auto& region = request.job().region(); !region.empty() && region != "global")
        request.mutable_write()->set_region(region);
    // A multiregion job is asked about in the first of its regions, unless another of them is named.
    const auto& regions = request.job().multiregion().regions();
    const auto is_asked = [&](const auto& one) { return one.name() == request.write().region(); };
    if (!regions.empty() && std::none_of(regions.begin(), regions.end(), is_asked))
        request.mutable_write()->set_region(regions[0].name());
    return true;
}

// As in Nomad, an evaluation priority that is out of range is a bad request.
void fail_job_write(const ExchangePtr& exchange, const Error& error) {
    error.code() == Code::OutOfRange ? exchange->fail(400, error) : exchange->fail(error);
}

void register_job(const ExchangePtr& exchange) {
    cluster::JobRegisterRequest request;
    if (!read_job(exchange, request)) return;
    if (!request.job().multiregion().regions().empty())
        return register_everywhere(exchange, std::move(request));
    if (request.write().request_id().empty())
        request.mutable_write()->set_request_id(new_uuid());  // else the whole job is copied to give it one
    ask<JobRegisterResponse>(exchange, "Job.Register", std::move(request), answer_json, fail_job_write);
}

void deregister(const ExchangePtr& exchange) {
    cluster::JobDeregisterRequest request;
    bool purge = false;
    bool global = false;
    bool no_delay = false;
    if (!read_flag(exchange, "purge", purge) || !read_flag(exchange, "global", global) ||
        !read_flag(exchange, "no_shutdown_delay", no_delay))
        return;
    read_write(exchange, *request.mutable_write());
    auto priority = exchange->request.param_or("eval_priority", "0");
    auto number = parse_int(priority);
    if (!number)
        return exchange->fail(
            400, fmt::format("Failed to parse value of \"eval_priority\" (\"{}\") as a number", priority));
    request.set_job_id(exchange->args[0]);
    request.set_purge(purge);
    request.set_no_shutdown_delay(no_delay);
    request.set_eval_priority(*number);
    if (global) return deregister_everywhere(exchange, std::move(request));
    ask<cluster::JobDeregisterResponse>(exchange, "Job.Deregister", std::move(request), answer_json,
                                        fail_job_write);
}

void plan(const ExchangePtr& exchange) {
    cluster::JobPlanRequest request;
    if (!read_job(exchange, request)) return;
    ask<cluster::JobPlanResponse>(exchange, "Job.Plan", std::move(request), answer_json);
}

void validate(const ExchangePtr& exchange) {
    cluster::JobValidateRequest request;
    if (!read_job(exchange, request)) return;
    ask<cluster::JobValidateResponse>(exchange, "Job.Validate", std::move(request), answer_json);
}

void evaluate(const ExchangePtr& exchange) {
    cluster::JobEvaluateRequest request;
    if (!trim(exchange->request.body).empty() && !read_body(exchange, request)) return;
    if (!request.job_id().empty() && request.job_id() != exchange->args[0])
        return exchange->fail(400, "Job ID does not match");
    read_write(exchange, *request.mutable_write());
    request.set_job_id(exchange->args[0]);
    ask<JobRegisterResponse>(exchange, "Job.Evaluate", std::move(request), answer_json);
}

void revert(const ExchangePtr& exchange) {
    cluster::JobRevertRequest request;
    if (!read_body(exchange, request)) return;
    if (request.job_id().empty()) return exchange->fail(400, "JobID must be specified");
    if (request.job_id() != exchange->args[0]) return exchange->fail(400, "Job ID does not match");
    read_write(exchange, *request.mutable_write());
    ask<JobRegisterResponse>(exchange, "Job.Revert", std::move(request), answer_json);
}

void scale(const ExchangePtr& exchange) {
    cluster::JobScaleRequest request;
    if (!read_body(exchange, request)) return;
    if (const auto named = request.target().find("Job");
        named != request.target().end() && !named->second.empty() && named->second != exchange->args[0])
        return exchange->fail(400, "job ID in payload did not match URL");
    if (!request.target().contains("Group") || request.target().at("Group").empty())
        return exchange->fail(400, "missing task group name for scaling action");
    read_write(exchange, *request.mutable_write());
    request.set_job_id(exchange->args[0]);
    ask<JobRegisterResponse>(exchange, "Scaling.Scale", std::move(request), answer_json);
}

void scale_status(const ExchangePtr& exchange) {
    cluster::JobGetRequest request;
    if (!job_query(exchange, request)) return;
    ask<cluster::JobScaleStatusResponse>(
        exchange, "Scaling.Status", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (response.job_id().empty())
                return on->fail(404, "job not found", meta_headers(response.meta()));
            answer_read(on, response);
        });
}

bool policy_query(const ExchangePtr& exchange, cluster::ScalingPolicyQuery& request) {
    request.set_job_id(exchange->request.param_or("job", ""));
    request.set_type(exchange->request.param_or("type", ""));
    return read_query(exchange, *request.mutable_query());
}

void scaling_policies(const ExchangePtr& exchange) {
    cluster::ScalingPolicyQuery request;
    if (!policy_query(exchange, request)) return;
    answer_list<cluster::ScalingPoliciesResponse>(exchange, "Scaling.Policies", std::move(request),
                                                  &cluster::ScalingPoliciesResponse::policies);
}

void scaling_policy(const ExchangePtr& exchange) {
    cluster::ScalingPolicyQuery request;
    if (!policy_query(exchange, request)) return;
    request.set_id(exchange->args[0]);
    ask<cluster::ScalingPoliciesResponse>(
        exchange, "Scaling.Policy", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (response.policies().empty())
                return on->fail(404, "policy not found", meta_headers(response.meta()));
            on->reply_json(model::json::encode(response.policies(0)), meta_headers(response.meta()));
        });
}

constexpr Route kJobRoutes[] = {
    {"GET", "/v1/scaling/policies", scaling_policies},
    {"GET", "/v1/scaling/policy/*", scaling_policy},
    {"GET", "/v1/jobs", list_jobs},
    {"PUT", "/v1/jobs", register_job},
    {"DELETE", "/v1/jobs/children",
     rpc<cluster::StopChildrenRequest>("Dispatch.StopChildren").param("parent", "parent_id").param("purge")},
    {"PUT", "/v1/jobs/parse", parse_job, "parse-job|submit-job"},
    {"PUT", "/v1/validate/job", validate},
    {"GET", "/v1/job/**/allocations",
     rpc<cluster::JobAllocationsRequest>("Job.Allocations").path("job_id").param("all").returns("allocs")},
    {"GET", "/v1/job/**/evaluations",
     rpc<cluster::JobGetRequest>("Job.Evaluations").path("job_id").returns("evals")},
    {"GET", "/v1/job/**/deployments",
     rpc<cluster::JobAllocationsRequest>("Job.Deployments")
         .path("job_id")
         .param("all")
         .returns("deployments")},
    {"GET", "/v1/job/**/deployment", latest_deployment},
    {"GET", "/v1/job/**/summary",
     rpc<cluster::JobGetRequest>("Job.Summary").path("job_id").returns("summary").or_404("job not found")},
    {"GET", "/v1/job/**/versions", versions},
    {"GET", "/v1/job/**/submission", submission},
    {"PUT", "/v1/job/**/plan", plan},
    {"PUT", "/v1/job/**/evaluate", evaluate},
    {"PUT", "/v1/job/**/revert", revert},
    {"GET", "/v1/job/**/scale", scale_status},
    {"PUT", "/v1/job/**/scale", scale},
    {"GET", "/v1/job/**/actions", list_actions},
    {"GET", "/v1/jobs/statuses", job_statuses},
    {"PUT", "/v1/jobs/statuses", job_statuses},
    {"GET", "/v1/job/**/action", run_action, "alloc-exec"},
    {"PUT", "/v1/job/**/dispatch", dispatch_job},
    {"PUT", "/v1/job/**/dispatch/payload", dispatch_payload},
    {"PUT", "/v1/job/**/periodic/force",
     rpc<cluster::PeriodicForceRequest>("Dispatch.ForcePeriodic").path("job_id")},
    {"GET", "/v1/job/**/periodic/next", next_periodic},
    {"PUT", "/v1/job/**/stable", set_stable},
    {"PUT", "/v1/job/**/versions/*/tag", tag_version},
    {"DELETE", "/v1/job/**/versions/*/tag", tag_version},
    // Last: these would take the rest of any path for a part of the job's id.
    {"GET", "/v1/job/**",
     rpc<cluster::JobGetRequest>("Job.Get").path("job_id").returns("job").or_404("job not found")},
    {"PUT", "/v1/job/**", register_job},
    {"DELETE", "/v1/job/**", deregister},
};

}  // namespace

std::span<const Route> job_routes() {
    return kJobRoutes;
}

}  // namespace drover::api
