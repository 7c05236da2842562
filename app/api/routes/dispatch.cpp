// SPDX-License-Identifier: Apache-2.0
// Routes that launch instances of parameterized and periodic jobs.
#include "api/routes/dispatch.h"

#include "api/server/context.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/next_launch.h"
#include "model/status.h"
#include "proto/cluster/dispatch.pb.h"

namespace drover::api {
namespace {

void send_dispatch(const ExchangePtr& exchange, cluster::JobDispatchRequest request) {
    read_write(exchange, *request.mutable_write());
    request.set_job_id(exchange->args[0]);
    request.set_idempotency_token(exchange->request.param_or("idempotency_token", ""));
    ask<cluster::JobDispatchResponse>(exchange, "Dispatch.Job", std::move(request), answer_json);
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

void next_periodic(const ExchangePtr& exchange) {
    cluster::JobGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_job_id(exchange->args[0]);
    ask<cluster::JobGetResponse>(
        exchange, "Job.Get", std::move(request), [](const ExchangePtr& on, auto& response) {
            if (!response.has_job()) return on->fail(404, "job not found", meta_headers(response.meta()));
            const auto& job = response.job();
            if (!model::is_periodic(job)) return on->fail(400, "job has no periodic block");
            cluster::PeriodicNextResponse next;
            if (model::is_periodic_active(job) && !job.stop() && !model::is_parameterized(job)) {
                const auto launch = model::next_launch(job.periodic(), unix_now());
                if (!launch) return on->fail(launch.error());
                next.set_next_launch(*launch);
            }
            on->reply_json(model::json::encode(next), meta_headers(response.meta()));
        });
}

}  // namespace drover::api
