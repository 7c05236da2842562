// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/batch_queue.h"

#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/broker/blocked_evals.h"
#include "server-lite/broker/eval_broker.h"
#include "server-lite/broker/forecast_changes.h"
#include "server-lite/scheduler/quota/preempt.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"
#include "server-lite/state/accounting.h"

namespace drover::server {
namespace {

// The limit per namespace and node pool keeps one team, or one full pool, from taking all reservations.
constexpr int kLaneReservationsMax = 2, kAgedLaneReservationsMax = 8, kReservationsMax = 64;
// A claim can succeed although nothing was freed, because other work has started to borrow.
constexpr int64_t kClaimIntervalNs = kMinute;
// Covered jobs that fit nowhere must not take all turns while capacity is freed again and again.
constexpr int kFailedClaimsMax = 16;

bool is_postponed(const model::Evaluation& eval) {
    return std::ranges::any_of(eval.failed_tg_allocs(), [](const auto& group) {
        return std::ranges::count(group.second.shortages(), model::ShortageKind::QueueTurn,
                                  model::shortage_kind) > 0;
    });
}

std::vector<EvalPtr> take_sysbatch(std::vector<EvalPtr>& from) {
    const auto is_sysbatch = [](const EvalPtr& eval) { return eval->type() == model::kJobTypeSysBatch; };
    std::vector<EvalPtr> taken;
    std::ranges::copy_if(from, std::back_inserter(taken), is_sysbatch);
    std::erase_if(from, is_sysbatch);
    return taken;
}

std::vector<Amounts> minimum_needs(const model::Evaluation& eval, const model::Job& job, const State& state) {
    // Report no minimum needs for a job that can also gain capacity by preemption or by replacing its own
    // allocations. Any freed capacity then triggers a retry.
    if (may_preempt(state.config(), job.type()) ||
        (job.version() > 0 && state.job_of_live_alloc(job.namespace_(), job.id())))
        return {};
    if (job.version() > 0 && is_service_eval(eval)) return {};  // it may wait to place an earlier version
    std::vector<Amounts> out;
    for (const auto& [name, metric] : eval.failed_tg_allocs()) {
        const auto* group = model::find_group(job, name);
        if (!group) return {};
        // Report no minimum needs if a `distinct_property` constraint excluded nodes. An allocation that ends
        // on one node can then make other nodes feasible, so any freed capacity must trigger a retry.
        for (const auto& [why, nodes] : metric.constraint_filtered())
            if (model::label_kind(why) == model::LabelKind::DistinctProperty) return {};
        out.push_back(Amounts::needed_by(*group));
    }
    return out;
}

}  // namespace

bool BatchQueue::takes(const model::Evaluation& eval, const State& state) {
    if (eval.triggered_by() == model::kTriggerMaxPlans) return false;
    if (!is_service_eval(eval)) return eval.type() == model::kJobTypeBatch;
    const auto job = state.job(eval.namespace_(), eval.job_id());
    return job && std::ranges::any_of(job->task_groups(), [&](const auto& group) {
               return accelerators_needed(state, *job, group) > 0;
           });
}

void BatchQueue::clear() {
    const std::lock_guard lock(mutex_);
    jobs_.clear();
    attempts_.clear();
    reservations_.clear();
    arrivals_.clear();
}

EvalPtr BatchQueue::wait(EvalPtr eval, const State& state) {
    const JobId id = queued_job_id(*eval);
    WaitingJob waiting;
    waiting.job = state.job(id.first, id.second);
    waiting.quota_alone = waits_for_quota_alone(*eval);
    waiting.postponed = is_postponed(*eval);
    if (waiting.job) {
        waiting.needs = minimum_needs(*eval, *waiting.job, state);
        waiting.time_limit = time_limit_of(*waiting.job);
        waiting.request = CoveredJobs::request_of(*waiting.job, *eval);
    }
    const std::lock_guard lock(mutex_);
    static_cast<QueueEntry&>(waiting) = jobs_.order().entry_for(eval, state, now_);
    waiting.exceeds_quota = waiting.quota_alone && waiting.job && exceeds_quota_alone(state, *waiting.job);
    const bool had_turn = jobs_.has_turn(eval->id());
    const bool has_progressed = had_turn && jobs_.turn()->waiting.since != waiting.since;
    failed_claims_ += had_turn && jobs_.turn()->claims && !has_progressed;
    EvalPtr other = jobs_.is_ranked(id) ? jobs_.find(id)->eval : nullptr;
    if (other && other->id() == eval->id()) other = nullptr;
    if (other && waits_since(*other) > waits_since(*eval)) {
        if (had_turn) end_turn();
        return eval;
    }
    const Attempt attempt = attempts_[id];
    const bool up_to_date = attempt.epoch == freed_.epoch();
    auto* before = jobs_.find(id);
    const bool continues = before && before->since == waiting.since && before->submitted == waiting.submitted;
    if (continues && before->forecast) {
        waiting.forecast = std::move(before->forecast);
        // A forecast that its turn did not renew must not cause another turn at once.
        waiting.basis = had_turn && jobs_.turn()->wants_forecast ? forecast_basis(*waiting.forecast, state)
                                                                 : before->basis;
        waiting.nodes_index = before->nodes_index;
    }
    if (jobs_.is_covered(waiting, state))
        waiting.covered_since = !continues                   ? waiting.since
                                : before->covered_since != 0 ? before->covered_since
                                                             : now_;
    drop(id);
    if (had_turn) end_turn();
    jobs_.order().add(waiting, waiting.job.get());
    waiting.claim_again_at = now_ + kClaimIntervalNs;
    if (waiting.covered_since != 0)
        waiting.claim_again_at = std::min(
            waiting.claim_again_at, next_min_run_time_end(state, *waiting.job, waiting.covered_since, now_));
    const std::string pool = waiting.job ? waiting.job->node_pool() : "";
    waiting.lane = lanes_.try_emplace({id.first, pool, eval->type()}, lanes_.size()).first->second;
    needs_scan_ = true;
    auto& queued = jobs_.insert(std::move(waiting));
    if (attempt.forecast) {
        reservations_.replace_forecast(queued, attempt.forecast);
        queued.basis = forecast_basis(*attempt.forecast, state);
        queued.nodes_index = state.table(TableId::Nodes);
        // Even an unchanged reservation now counts on the end of the quota's newest allocations, and so holds
        // less of the guarantee.
        if (reservations_.defers_claim(queued, state)) reopen(*queued.forecast);
    }
    // Skip the events of this call: the job's own reservation never held it back.
    queued.checked = up_to_date ? freed_.epoch() : attempt.epoch;
    // An array that has stopped for its teammates can still claim what they leave.
    if (queued.postponed && has_progressed) queued.checked = 0;
    return other;
}

void BatchQueue::drop(const JobId& job) {
    attempts_.erase(job);
    if (auto* waiting = jobs_.find(job)) reservations_.replace_forecast(*waiting, nullptr);
    jobs_.erase(job);
}

void BatchQueue::end_turn() {
    if (jobs_.turn()) reservations_.replace_forecast(jobs_.turn()->waiting, nullptr);
    jobs_.end_turn();
}

void BatchQueue::remove(const JobId& job) {
    const std::lock_guard lock(mutex_);
    drop(job);
}

void BatchQueue::finished(const std::string& eval_id) {
    const std::lock_guard lock(mutex_);
    if (jobs_.has_turn(eval_id)) end_turn();
}

void BatchQueue::capacity_freed_on(const std::set<std::string>& nodes, uint64_t index) {
    const std::lock_guard lock(mutex_);
    for (const auto& id : nodes) freed_.on_node(id);
    index_ = std::max(index_, index);
    needs_scan_ = true;
}

void BatchQueue::quota_freed(const std::string& quota, uint64_t index) {
    const std::lock_guard lock(mutex_);
    if (quota.empty()) return;
    freed_.in_quota(quota);
    reservations_.outdate_in_quota(quota);
    index_ = std::max(index_, index);
    needs_scan_ = true;
}

void BatchQueue::capacity_freed_anywhere(uint64_t index) {
    const std::lock_guard lock(mutex_);
    freed_.anywhere();
    index_ = std::max(index_, index);
    needs_scan_ = true;
}

// Offers the reservation's nodes and quota to the waiting jobs again.
void BatchQueue::reopen(const model::Forecast& reservation) {
    for (const auto& placed : reservation.placements())
        if (!placed.node_id().empty()) freed_.on_node(placed.node_id());
    if (!reservation.quota().empty() && !reservation.placements().empty())
        freed_.in_quota(reservation.quota());
    needs_scan_ = true;
}

void BatchQueue::set_forecast(model::Forecast forecast) {
    const std::lock_guard lock(mutex_);
    auto& attempt = attempts_[{forecast.namespace_(), forecast.job_id()}];
    attempt.forecast = std::make_shared<const model::Forecast>(std::move(forecast));
}

model::QueueContext BatchQueue::reservations_before(const model::Evaluation& eval, const State& state) {
    if (reservations_.empty() || !takes(eval, state)) return {};
    return reservations_.binding(eval, state, now_);
}

std::vector<std::shared_ptr<const model::Forecast>> BatchQueue::reservations() {
    const std::lock_guard lock(mutex_);
    return reservations_.all();
}

model::QueueContext BatchQueue::dry_run_context(const model::Evaluation& eval, const State& state) {
    const std::lock_guard lock(mutex_);
    return reservations_before(eval, state);
}

model::QueueContext BatchQueue::context_for(const model::Evaluation& eval, const State& state, int64_t now) {
    if (eval.type() != model::kJobTypeBatch && !takes(eval, state)) return {};
    const std::lock_guard lock(mutex_);
    now_ = now;
    attempts_[queued_job_id(eval)] = {freed_.epoch()};
    auto context = reservations_before(eval, state);
    context.set_only_covered(candidates_.must_wait_for_claims(eval, state, now_));
    // Any evaluation of the waiting version continues its claim, or it could take work that its turns must
    // spare.
    const auto job = state.job(eval.namespace_(), eval.job_id());
    if (const auto* waiting = jobs_.find(queued_job_id(eval));
        waiting && waiting->job && job && waiting->job->job_modify_index() == job->job_modify_index())
        context.set_covered_since(waiting->covered_since);
    if (!jobs_.has_turn(eval.id())) return context;
    context.set_waiting_since(jobs_.turn()->waiting.since);
    context.set_allocations_max(jobs_.turn()->allocations_max);
    context.set_wants_forecast(jobs_.turn()->wants_forecast);
    if (const auto& previous = jobs_.turn()->waiting.forecast; previous && jobs_.turn()->wants_forecast)
        *context.mutable_previous() = *previous;
    return context;
}

void BatchQueue::reorder(const State& state) {
    const auto reopen_reserved = [this](WaitingJob& waiting, bool has_moved) {
        if (!waiting.reserves()) return;
        if (has_moved) waiting.basis = 0;
        reopen(*waiting.forecast);
    };
    if (jobs_.reorder(state, now_, reopen_reserved)) needs_scan_ = true;
}

EvalPtr BatchQueue::begin_turn(WaitingJob& waiting, bool wants_forecast, const State& state) {
    const int64_t allocations_max = candidates_.allocations_before_teammate(waiting, state, now_);
    auto& turn = jobs_.begin_turn(waiting);
    turn.wants_forecast = wants_forecast;
    turn.allocations_max = allocations_max;
    ++turns_;
    return turn.waiting.eval;
}

// Gives a turn to the first covered job that might fit. Failing that, gives it to the first job that might
// fit, or that is entitled to a reservation and has no forecast.
EvalPtr BatchQueue::scan(const State& state) {
    if (auto* claimant =
            failed_claims_ < kFailedClaimsMax ? candidates_.next_claimant(state, now_) : nullptr) {
        auto eval = begin_turn(*claimant, false, state);
        jobs_.turn()->claims = true;
        return eval;
    }
    if (auto* holder = reservations_.next_outdated_holder(state)) {
        auto eval = begin_turn(*holder, true, state);
        jobs_.turn()->claims = true;  // it is out of turn, so it must not borrow
        return eval;
    }
    failed_claims_ = 0;
    auto freed = freed_.nodes(state);
    std::vector<int> in_lane(lanes_.size());
    Reservations ahead;
    const auto note = [&](const model::Forecast* reservation) {
        for (auto& node : freed)
            if (reserves_node(*reservation, node.node->id())) node.reservations.push_back(reservation);
    };
    for (auto& [rank, waiting] : jobs_.ranked()) {
        const int lane_limit = waiting.age_level > 0 ? kAgedLaneReservationsMax : kLaneReservationsMax;
        const bool entitled = jobs_.order().is_fair_share() && waiting.job && !waiting.exceeds_quota &&
                              in_lane[waiting.lane] < lane_limit && std::ssize(ahead) < kReservationsMax;
        if (waiting.forecast && !entitled) {
            reservations_.replace_forecast(waiting, nullptr);
            freed = freed_.nodes(state);
            std::ranges::for_each(ahead, note);
        }
        const bool lacks_forecast = entitled && !waiting.forecast;
        if (lacks_forecast || waiting.postponed || candidates_.might_fit(waiting, freed, state, now_))
            return begin_turn(waiting, lacks_forecast, state);
        waiting.checked = freed_.epoch();
        if (!waiting.reserves()) continue;
        ++in_lane[waiting.lane];
        note(ahead.emplace_back(waiting.forecast.get()));
    }
    // Reservations that were dropped during the pass did not hold back the jobs before them.
    for (auto& [rank, waiting] : jobs_.ranked())
        if (std::exchange(waiting.checked, freed_.epoch()) == freed_.epoch()) break;
    return nullptr;
}

bool BatchQueue::holds_back(const EvalPtr& arrival) {
    const auto& trigger = arrival->triggered_by();
    const bool is_batch = arrival->type() == model::kJobTypeBatch;
    if (!is_batch && arrival->type() != model::kJobTypeSysBatch) return false;
    const std::lock_guard lock(mutex_);
    if (!jobs_.turn()) return false;
    if (is_batch) {
        const bool brings_new_work = trigger == model::kTriggerJobRegister ||
                                     trigger == model::kTriggerPeriodicJob ||
                                     trigger == model::kTriggerArrayProgress;
        // These can come with freed capacity, and must not let a waiting job pass those ahead of it.
        const bool would_jump_queue =
            (trigger == model::kTriggerAllocStop || trigger == model::kTriggerNodeUpdate) &&
            jobs_.find(queued_job_id(*arrival));
        if (!brings_new_work && !would_jump_queue) return false;
    }
    // A sysbatch job is not in the queue, but a covered job would evict it like any other borrower.
    if (!jobs_.turn()->claims && (!is_batch || arrival->priority() > jobs_.turn()->waiting.priority))
        return false;
    arrivals_.push_back(arrival);
    return true;
}

std::vector<EvalPtr> BatchQueue::next(const State& state, int64_t now) {
    const std::lock_guard lock(mutex_);
    // Wait if a job is being scheduled, or if `state` does not show the latest freed capacity yet. In the
    // second case, the thread that reported the capacity calls next() again.
    if (jobs_.turn() || state.index < index_) return {};
    now_ = now;
    const bool review =
        !reservations_.has_planned_renewals() && std::abs(now - reviewed_at_) >= kReviewIntervalNs;
    if (review) {
        jobs_.order().forget_people();  // some may no longer wait
        for (const auto& [rank, waiting] : jobs_.ranked()) jobs_.order().add(waiting, waiting.job.get());
        reservations_.reopen_demoted(state);
        needs_scan_ = needs_scan_ || candidates_.next_claimant(state, now_);
    }
    if (jobs_.ranked().empty()) {
        lanes_.clear();
    } else if (needs_scan_ || review) {
        reorder(state);
        if (auto eval = needs_scan_ ? scan(state) : nullptr) {
            auto ready = jobs_.turn()->claims ? std::vector<EvalPtr>() : take_sysbatch(arrivals_);
            ready.push_back(std::move(eval));
            return ready;
        }
    }
    needs_scan_ = false;
    freed_.forget_nodes();
    if (review) {
        reviewed_at_ = now;
        reservations_.plan_renewals(state, now);
    }
    auto ready = std::exchange(arrivals_, {});
    if (auto* waiting = reservations_.next_renewal(state, now))
        ready.insert(ready.begin(), begin_turn(*waiting, true, state));
    return ready;
}

uint64_t BatchQueue::turn() const {
    const std::lock_guard lock(mutex_);
    return jobs_.turn() ? turns_ : 0;
}

std::vector<EvalPtr> BatchQueue::expire_turn(uint64_t turn) {
    const std::lock_guard lock(mutex_);
    if (turn == turns_) end_turn();
    return std::exchange(arrivals_, {});
}

size_t BatchQueue::size() const {
    const std::lock_guard lock(mutex_);
    return jobs_.ranked().size() + (jobs_.turn() ? 1 : 0);
}

size_t BatchQueue::count(const std::function<bool(const model::Evaluation&)>& which) const {
    const std::lock_guard lock(mutex_);
    return static_cast<size_t>(
        std::ranges::count_if(jobs_.ranked(), [&](const auto& entry) { return which(*entry.second.eval); }));
}

std::vector<QueueEntry> BatchQueue::entries(const State& state, const EvalPtr& planned) const {
    const std::lock_guard lock(mutex_);
    return jobs_.entries(state, planned, now_);
}

void BatchQueue::set_queue_position(model::Evaluation& eval,
                                    const std::function<bool(const std::string&)>& counts) {
    const std::lock_guard lock(mutex_);
    jobs_.set_queue_position(eval, counts);
}

}  // namespace drover::server
