// SPDX-License-Identifier: Apache-2.0
// The Queue service: lists the batch jobs that wait.
#include "server-lite/broker/queue_report.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/evaluations.h"

namespace drover::server {

void register_queue_endpoints(Endpoints& e, const DutyRef<Evaluations>& current_evaluations) {
    e.list<cluster::QueueRequest, cluster::QueueResponse>(
        "Queue.List", {TableId::Jobs, TableId::Evals, TableId::Allocs},
        [&e, current_evaluations](const cluster::QueueRequest& request, const State& state,
                                  const ListFilter& scope, cluster::QueueResponse& response) -> Status {
            const auto evaluations = current_evaluations();
            if (!evaluations) return no_leader_error();
            const auto redactor = e.redactor(request.query(), state);
            const QueueFilter filter{[&](const std::string& ns) { return redactor.can_read_jobs(ns); },
                                     scope.requested_namespace(), request.job_id(), request.omit_reason()};
            *response.mutable_queue() =
                report_queue(std::make_shared<const State>(state), evaluations->batch.entries(state), filter,
                             e.replica().runtime.unix_now());
            return {};
        });
}

}  // namespace drover::server
