// SPDX-License-Identifier: Apache-2.0
// /v1/job/**/dispatch and /v1/job/**/periodic/force: jobs that others are the pattern of.
#include "api/routes/dispatch.h"

#include "api/server/context.h"
#include "base/strings.h"
#include "proto/cluster/dispatch.pb.h"

namespace drover::api {
namespace {

void send_dispatch(const ExchangePtr& exchange, cluster::JobDispatchRequest request) {
    read_write(exchange, *request.mutable_write());
    request.set_job_id(exchange->args[0]);
    request.set_idempotency_token(exchange->request.param_or("idempotency_token", ""));
    ask<cluster::JobDispatchResponse>(exchange, "Dispatch.Job", std::move(request),
                                      answer_written<cluster::JobDispatchResponse>);
}

}  // namespace

void dispatch_job(const ExchangePtr& exchange) {
    cluster::JobDispatchRequest request;
    if (!trim(exchange->request.body).empty() && !read_body(exchange, request)) return;
    if (!request.job_id().empty() && request.job_id() != exchange->args[0])
        return exchange->fail(400, "Job ID does not match");
    send_dispatch(exchange, std::move(request));
}

void dispatch_payload(const ExchangePtr& exchange) {
    cluster::JobDispatchRequest request;
    request.set_payload(exchange->request.body);
    send_dispatch(exchange, std::move(request));
}

void force_periodic(const ExchangePtr& exchange) {
    cluster::PeriodicForceRequest request;
    read_write(exchange, *request.mutable_write());
    request.set_job_id(exchange->args[0]);
    ask<cluster::PeriodicForceResponse>(exchange, "Dispatch.ForcePeriodic", std::move(request),
                                        answer_written<cluster::PeriodicForceResponse>);
}

}  // namespace drover::api
