// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/evaluations.h"

#include "base/clock.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"

namespace drover::server {
namespace {
constexpr int64_t kReleaseIntervalNs = 100 * kMillisecond;
}  // namespace

Evaluations::Evaluations(Term& term)
    : Duty(term),
      broker({replica_.options.eval_nack_timeout_ns, replica_.options.eval_delivery_limit, &replica_.runtime},
             [this] { on_queue_event(); }),
      blocked(
          [this](std::vector<EvalPtr> evals) {
              for (auto& eval : evals)
                  if (eval->type() != model::kJobTypeSysBatch || !batch.holds_back(eval))
                      broker.enqueue(std::move(eval), now());
          },
          [this] { on_queue_event(); }) {}

Now Evaluations::now() const {
    auto& runtime = replica_.runtime;
    return {runtime.mono_now(), runtime.unix_now()};
}

void Evaluations::begin(const State& state) {
    const bool is_new =
        state.config().modify_index() == 0;  // Bootstrapper has not stored the configuration yet
    const bool paused = is_new ? replica_.config.default_scheduler_config().pause_eval_broker()
                               : state.config().pause_eval_broker();
    broker.set_enabled(!paused);
    blocked.set_enabled(!paused);
    restore(state);
    retry_blocked_later();
}

void Evaluations::end() {
    broker.stop();  // wakes the waiting workers
}

// Rebuilds the queues. Blocked evaluations are retried, since capacity may have been freed meanwhile.
void Evaluations::restore(const State& state) {
    if (!broker.enabled()) return;
    batch.capacity_freed_anywhere(state.index);
    state.evals.each([&](std::string_view, const EvalPtr& eval) {
        if (eval->status() == model::kEvalStatusBlocked && BatchQueue::takes(*eval, state))
            block(eval, state);
        else if (eval->status() == model::kEvalStatusPending || eval->status() == model::kEvalStatusBlocked)
            broker.enqueue(eval, now());
    });
    serve_batch(state);
}

void Evaluations::changed(const Effects& effects) {
    const State& state = *effects.state;
    const auto untrack = [this](const JobId& job) {
        blocked.untrack(job);
        batch.remove(job);
    };
    for (const auto& job : effects.removed_jobs)
        if (!state.job(job.first, job.second)) untrack(job);
    for (const auto& eval : effects.evals) {
        if (eval->status() == model::kEvalStatusBlocked) block(eval, state);
        if (model::eval_terminal(eval->status())) batch.finished(eval->id());
        if (eval->status() == model::kEvalStatusCancelled && eval->wait_until() != 0)
            broker.drop_delayed(eval->id());
        if (eval->status() == model::kEvalStatusComplete && eval->failed_tg_allocs().empty())
            untrack({eval->namespace_(), eval->job_id()});
    }
    for (const auto& computed_class : effects.freed_classes) blocked.unblock(computed_class, state.index);
    if (!effects.freed_classes.empty()) batch.capacity_freed_on(effects.nodes, state.index);
    for (const auto& quota : effects.freed_quotas) {
        blocked.unblock_quota(quota, state.index);
        batch.quota_freed(quota, state.index);
    }
    if (effects.rules_changed) {
        // Unblock all evaluations. None of them lists the empty node class as ineligible.
        blocked.unblock("", state.index);
        batch.capacity_freed_anywhere(state.index);
    }
    serve_batch(state);
    for (const auto& eval : effects.evals)
        if (eval->status() == model::kEvalStatusPending && !batch.holds_back(eval))
            broker.enqueue(eval, now());
    release_blocked();
}

void Evaluations::block(EvalPtr eval, const State& state) {
    if (!BatchQueue::takes(*eval, state)) return blocked.block(std::move(eval));
    if (!broker.enabled()) return;
    if (auto other = batch.wait(std::move(eval), state))
        term_.post([this, other] { reap({{}, {other}, {}}); });
}

void Evaluations::block_again(EvalPtr eval) {
    const auto state = replica_.store.snapshot();
    block(std::move(eval), *state);
    serve_batch(*replica_.store.snapshot());
    release_blocked();
}

void Evaluations::skip(const std::string& eval_id) {
    batch.finished(eval_id);
    serve_batch(*replica_.store.snapshot());
}

void Evaluations::serve_batch(const State& state) {
    for (auto& eval : batch.next(state, now().unix)) broker.enqueue(std::move(eval), now());
    const uint64_t turn = batch.turn();
    // The same timer ends a stuck turn and keeps forecasts current.
    if (batch.size() == 0 || batch_watched_.exchange(true)) return;
    term_.after(BatchQueue::kReviewIntervalNs, [this, turn] {
        batch_watched_ = false;
        for (auto& eval : batch.expire_turn(turn)) broker.enqueue(std::move(eval), now());
        serve_batch(*replica_.store.snapshot());
    });
}

void Evaluations::config_changed(std::function<void()> then) {
    // Post directly to the pool: Term::post() drops work when leadership is lost, but `then` must always run.
    const bool posted = replica_.pool.post([this, self = term_.shared_from_this(), then] {
        const auto state = replica_.store.snapshot();
        const bool enable = !state->config().pause_eval_broker();
        if (broker.enabled() != enable) {
            broker.set_enabled(enable);
            blocked.set_enabled(enable);
            batch.clear();
            // Take a new state snapshot after enabling the queues, so that no evaluation is missed in
            // between.
            if (enable) restore(*replica_.store.snapshot());
        }
        then();
    });
    if (!posted) then();
}

// Retries the evaluations that can succeed although no capacity was freed: after plan conflicts, and because
// work has started to borrow what their guarantee covers.
void Evaluations::retry_blocked_later() {
    term_.after(kMinute, [this] {
        blocked.unblock_max_plans();
        if (const auto state = replica_.store.snapshot(); !state->quotas.empty())
            blocked.release_if([&](const model::Evaluation& eval) {
                const auto job = state->job(eval.namespace_(), eval.job_id());
                return job && is_covered(*state, *job, eval);
            });
        retry_blocked_later();
    });
}

// Requeues blocked evaluations, at most once per kReleaseIntervalNs. Without this limit, each stopped
// allocation could cause a scheduler run for every blocked job.
void Evaluations::release_blocked() {
    if (release_throttled_ || !blocked.has_room() || release_throttled_.exchange(true)) return;
    blocked.release();
    term_.after(kReleaseIntervalNs, [this] {
        release_throttled_ = false;
        release_blocked();
    });
}

// Called when an evaluation queue has a new, earlier deadline, or has dropped evaluations.
void Evaluations::on_queue_event() {
    rearm();
    if (!reap_posted_.exchange(true))
        term_.post([this] {
            reap_posted_ = false;
            reap({broker.take_cancelable(), blocked.take_duplicates(), broker.take_failed()});
        });
}

void Evaluations::rearm() {
    // Lock before calling tick(), so that a concurrent call cannot set the timer from a stale deadline.
    std::lock_guard lock(rearm_mutex_);
    const Now at = now();
    const int64_t due = broker.tick(at);
    if (timer_ != 0) term_.cancel(timer_);
    timer_ = due == INT64_MAX ? 0 : term_.after(due - at.mono, [this] { on_queue_event(); });
}

// Marks dropped evaluations as canceled or failed. No queue holds them, so they would otherwise stay pending.
void Evaluations::reap(Dropped dropped) {
    cmd::Command command;
    auto& evals = *command.mutable_eval_upsert();
    const auto state = replica_.store.snapshot();
    auto cancel = [&](const EvalPtr& eval, std::string description) {
        const auto current = state->eval(eval->id());
        if (!current || model::eval_terminal(current->status())) return;
        auto& cancelled = *evals.add_evals();
        cancelled = *current;
        cancelled.set_status(std::string(model::kEvalStatusCancelled));
        cancelled.set_status_description(std::move(description));
    };
    for (const auto& eval : dropped.superseded) cancel(eval, "canceled after more recent eval was processed");
    for (const auto& eval : dropped.duplicate)
        cancel(eval, fmt::format("existing blocked evaluation exists for job \"{}\"", eval->job_id()));
    for (const auto& eval : dropped.undeliverable) {
        const auto current = state->eval(eval->id());
        if (!current || model::eval_terminal(current->status())) continue;
        auto failed = *current;
        failed.set_status(std::string(model::kEvalStatusFailed));
        failed.set_status_description(
            fmt::format("evaluation reached delivery limit ({})", replica_.options.eval_delivery_limit));
        auto job = state->job(eval->namespace_(), eval->job_id());
        if (!job)  // the job was purged, but its allocations must still be stopped
            job = state->job_of_live_alloc(eval->namespace_(), eval->job_id());
        if (job) {
            auto next = new_eval(replica_.runtime, *job, model::kTriggerFailedFollowUp);
            next.set_previous_eval(eval->id());
            const uint64_t spread = replica_.runtime.random() % static_cast<uint64_t>(5 * kMinute);
            next.set_wait_until(next.create_time() + kMinute + static_cast<int64_t>(spread));
            failed.set_next_eval(next.id());
            *evals.add_evals() = std::move(next);
        }
        *evals.add_evals() = std::move(failed);
    }
    if (evals.evals_size() > 0)
        term_.propose_with_retry(std::move(command), "write dropped evaluations",
                                 [this, dropped = std::move(dropped)] { reap(dropped); });
}

}  // namespace drover::server
