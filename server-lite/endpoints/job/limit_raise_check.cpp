// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/limit_raise_check.h"

#include "base/clock.h"
#include "model/status.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/scheduler/quota/limit_raise.h"

namespace drover::server {

Status check_limit_raise(const DutyRef<Evaluations>& current_evaluations, const State& state,
                         const Caller& caller, const model::Job& job, int64_t now) {
    if (!model::runs_to_completion(job.type()) || job.stop() ||
        !state.job_of_live_alloc(job.namespace_(), job.id()) ||
        caller.rights.may(acl::RequiredCapability::parse("operator:write").value(), job.namespace_()))
        return {};
    const auto evaluations = current_evaluations();
    if (!evaluations) return no_leader_error();
    const auto forecasts = evaluations->batch.reservations();
    Reservations reservations;
    for (const auto& forecast : forecasts) reservations.push_back(forecast.get());
    const auto* delayed = reservation_delayed_by(state, job, reservations, now);
    if (!delayed) return {};
    return make_error(Code::PermissionDenied,
                      "job {:?} runs on resources that are reserved for another job from {}: choose a "
                      "max_run_duration that ends before then, or use a token with operator write access",
                      job.id(), format_rfc3339(delayed->start() / kSecond * kSecond));
}

}  // namespace drover::server
