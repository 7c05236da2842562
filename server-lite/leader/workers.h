// SPDX-License-Identifier: Apache-2.0
// Workers: run the scheduler. Each takes an evaluation, decides on the newest state, hands the plan to the
// plan applier, and begins again when not all of it could be done.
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
    void give_up(const EvalBroker::Delivery& delivery);

    PlanThrottle turns_;
};

}  // namespace drover::server
