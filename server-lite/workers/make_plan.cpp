// SPDX-License-Identifier: Apache-2.0
#include "server-lite/workers/make_plan.h"

#include "model/status.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

// Divides the scheduling time among the placements. The scheduler has no clock to do this itself.
void share_time(cmd::Plan& plan, int64_t spent) {
    for (auto& alloc : *plan.mutable_placements())
        alloc.mutable_metrics()->set_allocation_time(spent / plan.placements_size());
}

}  // namespace

cluster::PlanOutcome make_plan(const Replica& replica, ServerMetrics& metrics,
                               const cluster::Assignment& assignment) {
    cluster::PlanOutcome outcome;
    const auto state = replica.store.snapshot();
    const auto eval = state->eval(assignment.eval_id());
    if (!eval || model::eval_terminal(eval->status())) {
        outcome.set_obsolete(true);
        return outcome;
    }
    try {
        const int64_t began = replica.runtime.mono_now();
        auto decision = schedule({state,
                                  eval,
                                  assignment.time(),
                                  replica.runtime.random(),
                                  assignment.contended(),
                                  replica.options.plan_placements_max,
                                  all_schedulers(),
                                  &assignment.queue(),
                                  nullptr,
                                  {assignment.silent_nodes().begin(), assignment.silent_nodes().end()}});
        const int64_t spent = replica.runtime.mono_now() - began;
        share_time(decision.plan, spent);
        metrics.observe(ServerMetrics::scheduling(eval->type()), spent);
        outcome.set_more(decision.more);
        if (decision.forecast) *outcome.mutable_forecast() = std::move(*decision.forecast);
        if (still_waits(*eval, decision))
            *outcome.mutable_still_blocked() = std::move(decision.eval);
        else
            *outcome.mutable_plan() = std::move(decision.plan);
    } catch (const std::exception& e) {
        outcome.set_error(e.what());
    }
    return outcome;
}

}  // namespace drover::server
