// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/workers.h"

#include "base/log.h"
#include "model/status.h"
#include "server-lite/scheduler/scheduler.h"

namespace drover::server {
namespace {

// Divides the scheduling time among the placements. The scheduler has no clock to do this itself.
void share_time(cmd::Plan& plan, int64_t spent) {
    for (auto& alloc : *plan.mutable_placements())
        alloc.mutable_metrics()->set_allocation_time(spent / plan.placements_size());
}

// Records how long an evaluation took to process. Its time in the queue is recorded only if it was pending,
// because a blocked evaluation waited for capacity rather than for a worker.
void measure_delivery(ServerMetrics& metrics, const model::Evaluation& eval, Now taken, Now done) {
    metrics.observe(ServerMetrics::Timer::BrokerProcess, done.mono - taken.mono);
    if (eval.status() != model::kEvalStatusPending) return;
    const int64_t due = std::max(eval.modify_time(), eval.wait_until());
    metrics.observe(ServerMetrics::Timer::BrokerWait, taken.unix - due);
    metrics.observe(ServerMetrics::Timer::BrokerResponse, done.unix - due);
}

}  // namespace

Workers::Workers(Term& term, ServerMetrics& metrics, Evaluations& evaluations, PlanApplier& plans,
                 WorkPool& scheduler_pool, unsigned scheduler_threads)
    : Duty(term),
      metrics_(metrics),
      evaluations_(evaluations),
      plans_(plans),
      scheduler_pool_(scheduler_pool),
      scheduler_threads_(scheduler_threads),
      throttle_(replica_.runtime) {}

// Workers have their own threads, because they block on the broker and the log. A worker from an earlier term
// exits at its next broker call.
void Workers::begin(const State& /*state*/) {
    for (unsigned i = 0; i < scheduler_threads_; ++i)
        scheduler_pool_.post([this, self = term_.shared_from_this()] { run(); });
}

void Workers::run() {
    const std::vector<std::string> types = {"service", "batch", "system", "sysbatch"};
    while (auto delivery = evaluations_.broker.dequeue(types, [&] { return evaluations_.now(); })) {
        const Now taken = evaluations_.now();
        try {
            process(*delivery);
        } catch (const std::exception& e) {
            log::error("server.worker", "scheduler failed",
                       {{"eval_id", delivery->eval->id()}, {"error", e.what()}});
            evaluations_.broker.nack(delivery->eval->id(), delivery->token, evaluations_.now());
        }
        measure_delivery(metrics_, *delivery->eval, taken, evaluations_.now());
    }
}

void Workers::process(const EvalBroker::Delivery& delivery) {
    auto& broker = evaluations_.broker;
    const auto& id = delivery.eval->id();
    const int attempts = attempts_max(delivery.eval->type());
    bool refused = false;
    const auto job = replica_.store.snapshot()->job(delivery.eval->namespace_(), delivery.eval->job_id());
    PlanThrottle::Turn turn;
    for (int attempt = 0; attempt < attempts; ++attempt) {
        if (!turn && job && throttle_.needed_for(*job)) {
            // Time spent throttled must not trigger the nack timeout.
            if (!broker.pause(id, delivery.token)) return;
            turn = throttle_.take();
        }
        // Stop if the evaluation has timed out and was redelivered to another worker.
        if (!broker.extend(id, delivery.token, evaluations_.now())) return;
        const auto state = replica_.store.snapshot();
        const auto eval = state->eval(id);
        if (!eval || model::eval_terminal(eval->status())) {
            evaluations_.skip(id);
            broker.ack(id, delivery.token, evaluations_.now());
            return;
        }
        const Now began = evaluations_.now();
        auto decision = schedule({state, eval, began.unix, replica_.runtime.random(), refused,
                                  replica_.options.plan_placements_max});
        const bool more = decision.more;
        const int64_t decided = replica_.runtime.mono_now();
        share_time(decision.plan, decided - began.mono);
        metrics_.observe(ServerMetrics::scheduling(eval->type()), decided - began.mono);
        if (still_waits(*eval, decision)) {
            evaluations_.block_again(std::make_shared<const model::Evaluation>(std::move(decision.eval)));
            broker.ack(id, delivery.token, evaluations_.now());
            return;
        }
        // Pause the nack timer while the plan commits. If the evaluation were redelivered now, another worker
        // would not see this plan and would place duplicates.
        if (!broker.pause(id, delivery.token)) return;
        auto result = plans_.submit(std::move(decision.plan));
        metrics_.since(ServerMetrics::Timer::PlanSubmit, decided);
        if (!result) {
            if (result.error().code() != Code::Cancelled)
                log::error("server.worker", "failed to submit plan",
                           {{"eval_id", id}, {"error", result.error().message()}});
            broker.nack(id, delivery.token, evaluations_.now());
            return;
        }
        if (result->full && !more) {
            broker.ack(id, delivery.token, evaluations_.now());
            return;
        }
        refused = refused || !result->full;
        throttle_.refused(result->refused);
        if (result->progress) attempt = -1;
    }
    fail_eval(delivery);
}

// Fails an evaluation whose plans were rejected too often. A blocked follow-up evaluation retries when
// capacity is freed, or within a minute.
void Workers::fail_eval(const EvalBroker::Delivery& delivery) {
    const auto& eval = delivery.eval;
    cmd::Command command;
    auto failed = *eval;
    failed.set_status(std::string(model::kEvalStatusFailed));
    failed.set_status_description(fmt::format("maximum attempts reached ({})", attempts_max(eval->type())));
    if (eval->type() == model::kJobTypeService || eval->type() == model::kJobTypeBatch) {
        auto next =
            blocked_eval(*eval, nullptr, replica_.store.snapshot()->index, replica_.runtime.new_uuid());
        next.set_triggered_by(std::string(model::kTriggerMaxPlans));
        next.set_status_description("created due to placement conflicts");
        next.set_escaped_computed_class(true);
        failed.set_blocked_eval(next.id());
        *command.mutable_eval_upsert()->add_evals() = std::move(next);
    }
    *command.mutable_eval_upsert()->add_evals() = std::move(failed);
    term_.propose(std::move(command),
                  [this, id = eval->id(), token = delivery.token](const Result<uint64_t>& index) {
                      if (index) {
                          evaluations_.broker.ack(id, token, evaluations_.now());
                          return;
                      }
                      if (index.error().code() != Code::Cancelled)
                          log::error("server.worker", "failed to write a failed evaluation",
                                     {{"eval_id", id}, {"error", index.error().message()}});
                      evaluations_.broker.nack(id, token, evaluations_.now());
                  });
}

}  // namespace drover::server
