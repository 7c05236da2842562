// SPDX-License-Identifier: Apache-2.0
// The scheduler workers. Each dequeues an evaluation, schedules it against the latest state, submits the plan
// to the plan applier, and retries if the plan was only partly committed.
#pragma once
#include "server-lite/broker/plan_throttle.h"
#include "server-lite/leader/duty.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/leader/plan_applier.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {

class Workers final : public Duty {
 public:
    Workers(Term& term, ServerMetrics& metrics, Evaluations& evaluations, PlanApplier& plans,
            WorkPool& scheduler_pool, unsigned scheduler_threads);
    void begin(const State& state) override;

 private:
    void run();
    void process(const EvalBroker::Delivery& delivery);
    void fail_eval(const EvalBroker::Delivery& delivery);

    ServerMetrics& metrics_;
    Evaluations& evaluations_;
    PlanApplier& plans_;
    WorkPool& scheduler_pool_;
    const unsigned scheduler_threads_;
    PlanThrottle throttle_;
};

}  // namespace drover::server
