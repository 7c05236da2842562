// SPDX-License-Identifier: Apache-2.0
// /v1/evaluation(s) and /v1/deployment(s).
#include "api/server/context.h"
#include "api/server/router.h"
#include "proto/cluster/rollouts.pb.h"

namespace drover::api {
namespace {

// A decision about the one in the path, which the body names too.
template <class Request>
void decide_on(const ExchangePtr& exchange, std::string_view method) {
    Request request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    if (request.deployment_id() != exchange->args[0])
        return exchange->fail(400, "Deployment ID does not match");
    ask<cluster::DeploymentUpdateResponse>(exchange, method, std::move(request), answer_json);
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

constexpr Route kEvalRoutes[] = {
    {"PUT", "/v1/deployment/allocation-health/*", set_alloc_health},
    {"GET", "/v1/evaluations",
     rpc<cluster::EvalListRequest>("Eval.List").param("status").param("job", "job_id").returns("evals")},
    {"DELETE", "/v1/evaluations", rpc<cluster::EvalDeleteRequest>("Eval.Delete").body()},
    {"GET", "/v1/evaluations/count",
     rpc<cluster::EvalListRequest>("Eval.Count").param("status").param("job", "job_id")},
    {"GET", "/v1/evaluation/*",
     rpc<cluster::EvalGetRequest>("Eval.Get")
         .path("eval_id")
         .param("related")
         .returns("eval")
         .or_404("eval not found")},
    {"GET", "/v1/evaluation/*/allocations",
     rpc<cluster::EvalGetRequest>("Eval.Allocations").path("eval_id").param("related").returns("allocs")},
    {"GET", "/v1/deployments", rpc<cluster::ListRequest>("Deployment.List").returns("deployments")},
    {"GET", "/v1/deployment/allocations/*",
     rpc<cluster::DeploymentGetRequest>("Deployment.Allocations").path("deployment_id").returns("allocs")},
    {"GET", "/v1/deployment/*",
     rpc<cluster::DeploymentGetRequest>("Deployment.Get")
         .path("deployment_id")
         .returns("deployment")
         .or_404("deployment not found")},
    {"PUT", "/v1/deployment/fail/*",
     rpc<cluster::DeploymentFailRequest>("Rollouts.Fail").path("deployment_id")},
    {"PUT", "/v1/deployment/pause/*", pause_deployment},
    {"PUT", "/v1/deployment/promote/*", promote_deployment},
    {"PUT", "/v1/deployment/unblock/*",
     rpc<cluster::DeploymentFailRequest>("Rollouts.Unblock").path("deployment_id")},
};

}  // namespace

std::span<const Route> eval_routes() {
    return kEvalRoutes;
}

}  // namespace drover::api
