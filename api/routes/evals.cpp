// SPDX-License-Identifier: Apache-2.0
// /v1/evaluation(s) and /v1/deployment(s).
#include "api/server/context.h"
#include "api/server/router.h"
#include "proto/cluster/rollouts.pb.h"

namespace drover::api {
namespace {

bool eval_query(const ExchangePtr& exchange, cluster::EvalGetRequest& request) {
    bool related = false;
    if (!read_flag(exchange, "related", related) || !read_query(exchange, *request.mutable_query()))
        return false;
    request.set_eval_id(exchange->args[0]);
    request.set_related(related);
    return true;
}

bool evals_query(const ExchangePtr& exchange, cluster::EvalListRequest& request) {
    request.set_status(exchange->request.param_or("status", ""));
    request.set_job_id(exchange->request.param_or("job", ""));
    return read_query(exchange, *request.mutable_query());
}

void list_evals(const ExchangePtr& exchange) {
    cluster::EvalListRequest request;
    if (!evals_query(exchange, request)) return;
    answer_list<cluster::EvalListResponse>(exchange, "Eval.List", std::move(request),
                                           &cluster::EvalListResponse::evals);
}

void count_evals(const ExchangePtr& exchange) {
    cluster::EvalListRequest request;
    if (!evals_query(exchange, request)) return;
    ask<cluster::EvalCountResponse>(exchange, "Eval.Count", std::move(request),
                                    answer_read<cluster::EvalCountResponse>);
}

void delete_evals(const ExchangePtr& exchange) {
    cluster::EvalDeleteRequest request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    ask<cluster::EvalDeleteResponse>(exchange, "Eval.Delete", std::move(request),
                                     answer_written<cluster::EvalDeleteResponse>);
}

void get_eval(const ExchangePtr& exchange) {
    cluster::EvalGetRequest request;
    if (!eval_query(exchange, request)) return;
    ask<cluster::EvalGetResponse>(
        exchange, "Eval.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_eval()) return on->fail(404, "eval not found", meta_headers(response.meta()));
            on->reply_json(model::json::encode(response.eval()), meta_headers(response.meta()));
        });
}

void eval_allocs(const ExchangePtr& exchange) {
    cluster::EvalGetRequest request;
    if (!eval_query(exchange, request)) return;
    answer_list<cluster::AllocListResponse>(exchange, "Eval.Allocations", std::move(request),
                                            &cluster::AllocListResponse::allocs);
}

void list_deployments(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    answer_list<cluster::DeploymentListResponse>(exchange, "Deployment.List", std::move(request),
                                                 &cluster::DeploymentListResponse::deployments);
}

void get_deployment(const ExchangePtr& exchange) {
    cluster::DeploymentGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_deployment_id(exchange->args[0]);
    ask<cluster::DeploymentGetResponse>(
        exchange, "Deployment.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_deployment())
                return on->fail(404, "deployment not found", meta_headers(response.meta()));
            on->reply_json(model::json::encode(response.deployment()), meta_headers(response.meta()));
        });
}

void deployment_allocs(const ExchangePtr& exchange) {
    cluster::DeploymentGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_deployment_id(exchange->args[0]);
    answer_list<cluster::AllocListResponse>(exchange, "Deployment.Allocations", std::move(request),
                                            &cluster::AllocListResponse::allocs);
}

// A decision about the one in the path, which the body names too.
template <class Request>
void decide_on(const ExchangePtr& exchange, std::string_view method) {
    Request request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    if (request.deployment_id() != exchange->args[0]) return exchange->fail(400, "Deployment ID does not match");
    ask<cluster::DeploymentUpdateResponse>(exchange, method, std::move(request),
                                           answer_written<cluster::DeploymentUpdateResponse>);
}

void set_alloc_health(const ExchangePtr& exchange) {
    decide_on<cluster::DeploymentAllocHealthRequest>(exchange, "Deployment.SetAllocHealth");
}

void promote_deployment(const ExchangePtr& exchange) {
    decide_on<cluster::DeploymentPromoteRequest>(exchange, "Rollouts.Promote");
}

void pause_deployment(const ExchangePtr& exchange) {
    decide_on<cluster::DeploymentPauseRequest>(exchange, "Rollouts.Pause");
}

// Whatever the body says.
void end_deployment(const ExchangePtr& exchange, std::string_view method) {
    cluster::DeploymentFailRequest request;
    read_write(exchange, *request.mutable_write());
    request.set_deployment_id(exchange->args[0]);
    ask<cluster::DeploymentUpdateResponse>(exchange, method, std::move(request),
                                           answer_written<cluster::DeploymentUpdateResponse>);
}

void fail_deployment(const ExchangePtr& exchange) {
    end_deployment(exchange, "Rollouts.Fail");
}

void unblock_deployment(const ExchangePtr& exchange) {
    end_deployment(exchange, "Rollouts.Unblock");
}

constexpr Route kEvalRoutes[] = {
    {"PUT", "/v1/deployment/allocation-health/*", set_alloc_health},
    {"GET", "/v1/evaluations", list_evals},
    {"DELETE", "/v1/evaluations", delete_evals},
    {"GET", "/v1/evaluations/count", count_evals},
    {"GET", "/v1/evaluation/*", get_eval},
    {"GET", "/v1/evaluation/*/allocations", eval_allocs},
    {"GET", "/v1/deployments", list_deployments},
    {"GET", "/v1/deployment/allocations/*", deployment_allocs},
    {"GET", "/v1/deployment/*", get_deployment},
    {"PUT", "/v1/deployment/fail/*", fail_deployment},
    {"PUT", "/v1/deployment/pause/*", pause_deployment},
    {"PUT", "/v1/deployment/promote/*", promote_deployment},
    {"PUT", "/v1/deployment/unblock/*", unblock_deployment},
};

}  // namespace

std::span<const Route> eval_routes() {
    return kEvalRoutes;
}

}  // namespace drover::api
