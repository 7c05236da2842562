// SPDX-License-Identifier: Apache-2.0
// The scheduler workers. Each dequeues an evaluation, schedules it against the latest state, submits the plan
// to the plan applier, and retries if the plan was only partly committed.
#pragma once
#include "server-lite/broker/eval_broker.h"
#include "server-lite/broker/plan_throttle.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class Workers final : public Duty {
 public:
    explicit Workers(Term& term);
    void begin(const State& state) override;

 private:
    void run();
    void process(const EvalBroker::Delivery& delivery);
    void fail_eval(const EvalBroker::Delivery& delivery);

    PlanThrottle throttle_;
};

}  // namespace drover::server
