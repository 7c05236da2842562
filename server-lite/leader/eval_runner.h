// SPDX-License-Identifier: Apache-2.0
// Takes a dequeued evaluation to its end: asks a worker for a plan, submits it to the plan applier, and asks
// again if it was only partly committed. Runs on the leader, wherever the worker is. Thread-safe.
#pragma once
#include "proto/cluster/scheduling.pb.h"
#include "server-lite/broker/plan_throttle.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/leader/heartbeats.h"
#include "server-lite/leader/plan_applier.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {

class EvalRunner {
 public:
    // Computes one plan. An empty outcome returns the evaluation to the broker for another worker.
    using Planner = std::function<cluster::PlanOutcome(cluster::Assignment)>;

    EvalRunner(Term& term, ServerMetrics& metrics, Evaluations& evaluations, PlanApplier& plans,
               Heartbeats& heartbeats)
        : term_(term), metrics_(metrics), evaluations_(evaluations), plans_(plans), heartbeats_(heartbeats) {}

    EvalBroker& broker() { return evaluations_.broker; }
    void run(const EvalBroker::Delivery& delivery, const Planner& planner);  // blocks

 private:
    void process(const EvalBroker::Delivery& delivery, const Planner& planner);
    void finish_without_plan(const EvalBroker::Delivery& delivery, cluster::PlanOutcome outcome);
    void retry_after_error(const EvalBroker::Delivery& delivery, const std::string& error);
    void fail_eval(const EvalBroker::Delivery& delivery);

    Term& term_;
    const Replica& replica_ = term_.replica();
    ServerMetrics& metrics_;
    Evaluations& evaluations_;
    PlanApplier& plans_;
    Heartbeats& heartbeats_;
    PlanThrottle throttle_{replica_.runtime};
};

}  // namespace drover::server
