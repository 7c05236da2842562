// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/eval_runner.h"

#include "base/log.h"
#include "model/status.h"
#include "server-lite/scheduler/scheduler.h"

namespace drover::server {

// Batch jobs get as many as services, because giving up costs them their place in the queue.
constexpr int kPlanAttemptsMax = 5;
namespace {

// Records how long an evaluation took to process. Its time in the queue is recorded only if it was pending,
// because a blocked evaluation waited for capacity rather than for a worker.
void measure_delivery(ServerMetrics& metrics, const model::Evaluation& eval, Now taken, Now done) {
    metrics.observe(ServerMetrics::Timer::BrokerProcess, done.mono - taken.mono, eval);
    if (eval.status() != model::kEvalStatusPending) return;
    const int64_t due = std::max(eval.modify_time(), eval.wait_until());
    metrics.observe(ServerMetrics::Timer::BrokerWait, taken.unix - due, eval);
    metrics.observe(ServerMetrics::Timer::BrokerResponse, done.unix - due, eval);
}

}  // namespace

void EvalRunner::run(const EvalBroker::Delivery& delivery, const Planner& planner) {
    const Now taken = evaluations_.now();
    try {
        process(delivery, planner);
    } catch (const std::exception& e) {
        retry_after_error(delivery, e.what());
    }
    measure_delivery(metrics_, *delivery.eval, taken, evaluations_.now());
}

void EvalRunner::process(const EvalBroker::Delivery& delivery, const Planner& planner) {
    auto& broker = evaluations_.broker;
    const auto& id = delivery.eval->id();
    // A job that stops frees its nodes one after the other, while the blocked jobs are already being retried.
    if (delivery.eval->status() == model::kEvalStatusBlocked &&
        evaluations_.blocked.release_above(delivery.eval->priority(), replica_.runtime.mono_now()))
        return broker.release(id, delivery.token, evaluations_.now());
    bool refused = false;
    const auto job = replica_.store.snapshot()->job(delivery.eval->namespace_(), delivery.eval->job_id());
    PlanThrottle::Turn turn;
    for (int attempt = 0; attempt < kPlanAttemptsMax; ++attempt) {
        if (!turn && job && throttle_.needed_for(*job)) {
            // Time spent throttled must not trigger the nack timeout.
            if (!broker.pause(id, delivery.token)) return;
            turn = throttle_.take();
        }
        // Stop if the evaluation has timed out and was redelivered to another worker.
        if (!broker.extend(id, delivery.token, evaluations_.now())) return;
        cluster::Assignment assignment;
        assignment.set_eval_id(id);
        const int64_t now = replica_.runtime.unix_now();
        // The broker has waited out the delay, even if the wall clock says otherwise.
        assignment.set_time(std::max(now, delivery.eval->wait_until()));
        *assignment.mutable_queue() =
            evaluations_.batch.context_for(*delivery.eval, *replica_.store.snapshot(), now);
        // The worker must see every earlier plan of this job, or it would place duplicates.
        assignment.set_min_index(replica_.store.snapshot()->index);
        assignment.set_contended(refused);
        for (auto& node_id : heartbeats_.silent_nodes()) assignment.add_silent_nodes(std::move(node_id));
        auto outcome = planner(std::move(assignment));
        if (outcome.has_forecast()) evaluations_.batch.set_forecast(std::move(*outcome.mutable_forecast()));
        if (!outcome.has_plan()) return finish_without_plan(delivery, std::move(outcome));
        const int64_t decided = replica_.runtime.mono_now();
        // Pause the nack timer while the plan commits. If the evaluation were redelivered now, another worker
        // would not see this plan and would place duplicates.
        if (!broker.pause(id, delivery.token)) return;
        auto result = plans_.submit(std::move(*outcome.mutable_plan()));
        metrics_.since(ServerMetrics::Timer::PlanSubmit, decided);
        if (!result) {
            if (result.error().code() != Code::Cancelled)
                log::error("server.worker", "failed to submit plan",
                           {{"eval_id", id}, {"error", result.error().message()}});
            broker.nack(id, delivery.token, evaluations_.now());
            return;
        }
        if (result->full && !outcome.more()) {
            broker.ack(id, delivery.token, evaluations_.now());
            return;
        }
        refused = refused || !result->full;
        throttle_.refused(result->refused);
        if (result->progress) attempt = -1;
    }
    fail_eval(delivery);
}

void EvalRunner::finish_without_plan(const EvalBroker::Delivery& delivery, cluster::PlanOutcome outcome) {
    const auto& id = delivery.eval->id();
    if (outcome.has_error()) return retry_after_error(delivery, outcome.error());
    if (outcome.has_still_blocked())
        evaluations_.block_again(
            std::make_shared<const model::Evaluation>(std::move(*outcome.mutable_still_blocked())));
    else if (outcome.obsolete())
        evaluations_.skip(id);
    else
        return evaluations_.broker.release(id, delivery.token, evaluations_.now());
    evaluations_.broker.ack(id, delivery.token, evaluations_.now());
}

void EvalRunner::retry_after_error(const EvalBroker::Delivery& delivery, const std::string& error) {
    log::error("server.worker", "scheduler failed", {{"eval_id", delivery.eval->id()}, {"error", error}});
    evaluations_.broker.nack(delivery.eval->id(), delivery.token, evaluations_.now());
}

// Fails an evaluation whose plans were rejected too often. A blocked follow-up evaluation retries when
// capacity is freed, or within a minute.
void EvalRunner::fail_eval(const EvalBroker::Delivery& delivery) {
    const auto& eval = delivery.eval;
    cmd::Command command;
    auto failed = *eval;
    failed.set_status(std::string(model::kEvalStatusFailed));
    failed.set_status_description(fmt::format("maximum attempts reached ({})", kPlanAttemptsMax));
    auto next = blocked_eval(*eval, nullptr, replica_.store.snapshot()->index, replica_.runtime.new_uuid());
    next.set_triggered_by(std::string(model::kTriggerMaxPlans));
    next.set_status_description("created due to placement conflicts");
    next.set_escaped_computed_class(true);
    failed.set_blocked_eval(next.id());
    *command.mutable_eval_upsert()->add_evals() = std::move(next);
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
