// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/batch_queue.h"

#include <ranges>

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
constexpr int64_t kForecastLifetimeNs = 10 * kMinute;
// Any number of jobs can have a forecast without a reservation, so a review renews only the oldest.
constexpr size_t kUnreservedPerReviewMax = 16;
// A claim can succeed although nothing was freed, because other work has started to borrow.
constexpr int64_t kClaimIntervalNs = kMinute;
// Covered jobs that fit nowhere must not take all turns while capacity is freed again and again.
constexpr int kFailedClaimsMax = 16;

JobId queued_job_id(const model::Evaluation& eval) {
    return {eval.namespace_(), eval.job_id()};
}

bool is_service(const model::Evaluation& eval) {
    return eval.type() == model::kJobTypeService;
}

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
    if (job.version() > 0 && is_service(eval)) return {};  // it may wait to place an earlier version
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
    if (!is_service(eval)) return eval.type() == model::kJobTypeBatch;
    const auto job = state.job(eval.namespace_(), eval.job_id());
    return job && std::ranges::any_of(job->task_groups(), [&](const auto& group) {
               return accelerators_needed(state, *job, group) > 0;
           });
}

BatchQueue::Waiting* BatchQueue::find(const JobId& job) {
    if (const auto known = ranks_.find(job); known != ranks_.end()) return &queue_.at(known->second);
    return current_ && queued_job_id(*current_->waiting.eval) == job ? &current_->waiting : nullptr;
}

void BatchQueue::clear() {
    const std::lock_guard lock(mutex_);
    queue_.clear();
    ranks_.clear();
    attempts_.clear();
    reserving_.clear();
    promoted_.clear();
    arrivals_.clear();
    current_.reset();
}

EvalPtr BatchQueue::wait(EvalPtr eval, const State& state) {
    const JobId id = queued_job_id(*eval);
    Waiting waiting;
    waiting.job = state.job(id.first, id.second);
    waiting.quota_alone = waits_for_quota_alone(*eval);
    waiting.postponed = is_postponed(*eval);
    if (waiting.job) {
        waiting.needs = minimum_needs(*eval, *waiting.job, state);
        waiting.time_limit = time_limit_of(*waiting.job);
        waiting.request = CoveredJobs::request_of(*waiting.job, *eval);
    }
    const std::lock_guard lock(mutex_);
    static_cast<QueueEntry&>(waiting) = order_.entry_for(eval, state, now_);
    waiting.exceeds_quota = waiting.quota_alone && waiting.job && exceeds_quota_alone(state, *waiting.job);
    const bool had_turn = has_turn(eval->id());
    const bool has_progressed = had_turn && current_->waiting.since != waiting.since;
    failed_claims_ += had_turn && current_->claims && !has_progressed;
    EvalPtr other = ranks_.contains(id) ? find(id)->eval : nullptr;
    if (other && other->id() == eval->id()) other = nullptr;
    if (other && waits_since(*other) > waits_since(*eval)) {
        if (had_turn) end_turn();
        return eval;
    }
    const Attempt attempt = attempts_[id];
    const bool up_to_date = attempt.epoch == freed_.epoch();
    auto* before = find(id);
    const bool continues = before && before->since == waiting.since && before->submitted == waiting.submitted;
    if (continues && before->forecast) {
        waiting.forecast = std::move(before->forecast);
        // A forecast that its turn did not renew must not cause another turn at once.
        waiting.basis =
            had_turn && current_->wants_forecast ? forecast_basis(*waiting.forecast, state) : before->basis;
        waiting.nodes_index = before->nodes_index;
    }
    if (is_covered(waiting, state))
        waiting.covered_since = !continues                   ? waiting.since
                                : before->covered_since != 0 ? before->covered_since
                                                             : now_;
    drop(id);
    if (had_turn) end_turn();
    order_.add(waiting, waiting.job.get());
    waiting.claim_again_at = now_ + kClaimIntervalNs;
    if (waiting.covered_since != 0)
        waiting.claim_again_at = std::min(
            waiting.claim_again_at, next_min_run_time_end(state, *waiting.job, waiting.covered_since, now_));
    const std::string pool = waiting.job ? waiting.job->node_pool() : "";
    waiting.lane = lanes_.try_emplace({id.first, pool, eval->type()}, lanes_.size()).first->second;
    needs_scan_ = true;
    const QueueRank& rank = ranks_[id] = order_.rank_of(waiting);
    auto& queued = queue_[rank] = std::move(waiting);
    if (attempt.forecast) {
        replace_forecast(queued, attempt.forecast);
        queued.basis = forecast_basis(*attempt.forecast, state);
        queued.nodes_index = state.table(TableId::Nodes);
    }
    // Skip the events of this call: the job's own reservation never held it back.
    queued.checked = up_to_date ? freed_.epoch() : attempt.epoch;
    // An array that has stopped for its teammates can still claim what they leave.
    if (queued.postponed && has_progressed) queued.checked = 0;
    return other;
}

void BatchQueue::drop(const JobId& job) {
    attempts_.erase(job);
    if (auto* waiting = find(job)) replace_forecast(*waiting, nullptr);
    if (const auto known = ranks_.extract(job)) queue_.erase(known.mapped());
}

void BatchQueue::end_turn() {
    if (current_) replace_forecast(current_->waiting, nullptr);
    current_.reset();
}

void BatchQueue::remove(const JobId& job) {
    const std::lock_guard lock(mutex_);
    drop(job);
}

void BatchQueue::finished(const std::string& eval_id) {
    const std::lock_guard lock(mutex_);
    if (has_turn(eval_id)) end_turn();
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
    for (const auto& id : reserving_)
        if (auto& waiting = *find(id); waiting.forecast && waiting.forecast->quota() == quota)
            waiting.basis = 0;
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

void BatchQueue::replace_forecast(Waiting& waiting, std::shared_ptr<const model::Forecast> forecast) {
    const auto before = std::exchange(waiting.forecast, forecast);
    if (!before && !forecast) return;
    if (waiting.reserves())
        reserving_.insert(queued_job_id(*waiting.eval));
    else
        reserving_.erase(queued_job_id(*waiting.eval));
    if (before && forecast && same_reservation(*before, *forecast)) return;
    if (before) reopen(*before);
    // Later reservations on the same nodes were planned around the old one.
    for (const auto& id : reserving_) {
        auto& other = *find(id);
        if (other.forecast && order_.rank_of(waiting) < order_.rank_of(other) &&
            ((before && share_capacity(*before, *other.forecast)) ||
             (forecast && share_capacity(*forecast, *other.forecast))))
            other.basis = 0;
    }
}

void BatchQueue::set_forecast(model::Forecast forecast) {
    const std::lock_guard lock(mutex_);
    auto& attempt = attempts_[{forecast.namespace_(), forecast.job_id()}];
    attempt.forecast = std::make_shared<const model::Forecast>(std::move(forecast));
}

// Returns true if the job's reservation holds a guarantee that another job of its quota could claim. A
// borrower that took the reserved capacity would end that hold, and be evicted by the other job at once.
bool BatchQueue::defers_claim(const Waiting& holder, const State& state) {
    if (!holder.reserves() || !holder.forecast->holds_guarantee()) return false;
    const auto could_claim = [&](const Waiting& other) {
        return &other != &holder && !other.never_fits() &&
               quota_name_of(state, other.eval->namespace_()) == holder.forecast->quota() &&
               is_covered(other, state);
    };
    return (current_ && could_claim(current_->waiting)) ||
           std::ranges::any_of(queue_ | std::views::values, could_claim);
}

Precedence BatchQueue::precedence_of(const Waiting* waiting, const State& state) {
    if (!waiting || state.quotas.empty()) return {};
    return {is_covered(*waiting, state), defers_claim(*waiting, state)};
}

// Offers reserved capacity again to the jobs that a reservation from further back no longer binds.
void BatchQueue::reopen_demoted(const State& state) {
    std::erase_if(promoted_, [&](const auto& one) {
        const auto* holder = find(one.first);
        if (holder && precedence_of(holder, state) == one.second) return false;
        if (holder && holder->reserves()) reopen(*holder->forecast);
        return true;
    });
}

model::QueueContext BatchQueue::reservations_before(const model::Evaluation& eval, const State& state) {
    model::QueueContext context;
    if (reserving_.empty() || !takes(eval, state)) return context;
    QueueEntry entry = has_turn(eval.id())
                           ? QueueEntry(current_->waiting)
                           : order_.entry_for(std::make_shared<model::Evaluation>(eval), state, now_);
    if (is_service(eval) && !has_turn(eval.id())) entry.age_level = 0;  // running for long is not waiting
    const QueueRank rank = order_.rank_of(entry);
    const auto ns = state.namespaces.get(eval.namespace_());
    const bool respects_batch = !is_service(eval) || (ns && ns->runs().queue_gpu_services());
    const Contender job{
        .is_service = is_service(eval),
        .priority = entry.priority,
        .precedence = precedence_of(find(rank.job), state),
        .respects_batch = respects_batch,
        .is_serving = !respects_batch && state.job_of_live_alloc(eval.namespace_(), eval.job_id())};
    const auto quota = quota_name_of(state, eval.namespace_());
    for (const auto& id : reserving_) {
        if (id == rank.job) continue;
        const auto& other = *find(id);
        const ReservationHolder holder{.is_service = is_service(*other.eval),
                                       .priority = other.priority,
                                       .precedence = precedence_of(&other, state),
                                       .is_ahead = order_.rank_of(other) < rank,
                                       .shares_quota = other.forecast->quota() == quota,
                                       .reclaims = other.forecast->reclaims()};
        if (holder.precedence != Precedence()) promoted_[id] = holder.precedence;
        if (reservation_binds(holder, job)) *context.add_reservations() = *other.forecast;
    }
    return context;
}

model::QueueContext BatchQueue::dry_run_context(const model::Evaluation& eval, const State& state) {
    const std::lock_guard lock(mutex_);
    return reservations_before(eval, state);
}

std::vector<std::shared_ptr<const model::Forecast>> BatchQueue::reservations() {
    const std::lock_guard lock(mutex_);
    std::vector<std::shared_ptr<const model::Forecast>> out;
    for (const auto& id : reserving_) out.push_back(find(id)->forecast);
    return out;
}

model::QueueContext BatchQueue::context_for(const model::Evaluation& eval, const State& state, int64_t now) {
    if (eval.type() != model::kJobTypeBatch && !takes(eval, state)) return {};
    const std::lock_guard lock(mutex_);
    now_ = now;
    attempts_[queued_job_id(eval)] = {freed_.epoch()};
    auto context = reservations_before(eval, state);
    context.set_only_covered(must_wait_for_claims(eval, state));
    // Any evaluation of the waiting version continues its claim, or it could take work that its turns must
    // spare.
    const auto job = state.job(eval.namespace_(), eval.job_id());
    if (const auto* waiting = find(queued_job_id(eval));
        waiting && waiting->job && job && waiting->job->job_modify_index() == job->job_modify_index())
        context.set_covered_since(waiting->covered_since);
    if (!has_turn(eval.id())) return context;
    context.set_waiting_since(current_->waiting.since);
    context.set_allocations_max(current_->allocations_max);
    context.set_wants_forecast(current_->wants_forecast);
    if (const auto& previous = current_->waiting.forecast; previous && current_->wants_forecast)
        *context.mutable_previous() = *previous;
    return context;
}

// Returns true if the evaluation must not borrow, because other jobs may have a better right to the capacity.
bool BatchQueue::must_wait_for_claims(const model::Evaluation& eval, const State& state) {
    const bool own_turn = has_turn(eval.id());
    if (current_ && current_->claims) return !own_turn || !queue_.empty();
    // A job lets others go first only once, or it might never start while capacity is freed all the time.
    if (state.quotas.empty() || (own_turn && current_->waiting.postponed)) return false;
    return std::ranges::any_of(queue_, [&, id = queued_job_id(eval)](const auto& other) {
        return has_unchecked_claim(other.second, state) && other.first.job != id;
    });
}

void BatchQueue::reorder(const State& state) {
    if (!order_.update(state, now_)) return;
    needs_scan_ = true;
    for (auto unsorted = std::exchange(queue_, {}); !unsorted.empty();) {
        auto item = unsorted.extract(unsorted.begin());
        auto& waiting = item.mapped();
        order_.renew(waiting, waiting.job.get(), state, now_);
        if (const QueueRank rank = order_.rank_of(waiting); rank != item.key()) {
            item.key() = ranks_.at(rank.job) = rank;
            if (waiting.reserves()) waiting.basis = 0;
        }
        if (waiting.reserves()) reopen(*waiting.forecast);
        queue_.insert(queue_.end(), std::move(item));
    }
}

bool BatchQueue::is_outdated(const Waiting& waiting, const State& state) const {
    const int64_t expires_at = waiting.forecast->expires_at();
    return now_ - waiting.forecast->made_at() >= kForecastLifetimeNs ||
           (expires_at != 0 && now_ >= expires_at) ||
           waiting.basis != forecast_basis(*waiting.forecast, state);
}

bool BatchQueue::is_covered(const Waiting& waiting, const State& state) {
    return waiting.job && !state.quotas.empty() &&
           covered_.contains(state, waiting.request, *waiting.job, *waiting.eval);
}

// A node that joins or returns can make a job fit before its forecast is renewed.
bool BatchQueue::is_hopeless(const Waiting& waiting, const State& state) {
    return waiting.never_fits() &&
           (waiting.exceeds_quota || waiting.nodes_index == state.table(TableId::Nodes));
}

bool BatchQueue::might_fit(const Waiting& waiting, std::vector<FreedCapacity::Node>& freed,
                           const State& state) {
    if (waiting.checked == freed_.epoch()) return false;
    if (freed_.anywhere_since(waiting.checked)) return true;
    const auto& eval = *waiting.eval;
    if (freed_.in_quota_since(eval.quota_limit_reached(), waiting.checked)) return true;
    if (waiting.quota_alone) return false;
    if (is_covered(waiting, state)) return true;
    return std::ranges::any_of(freed, [&](FreedCapacity::Node& node) {
        const auto fits = [&](const Amounts& need) {
            // Services ignore most reservations.
            return is_service(eval) ? node.free.covers(need)
                                    : node.might_fit(need, {now_, waiting.time_limit}, state);
        };
        return waiting.checked < node.epoch &&
               (waiting.needs.empty() || std::ranges::any_of(waiting.needs, fits)) &&
               may_help(eval, node.node->computed_class());
    });
}

// Returns true for a covered job that has not been offered the capacity that was freed last.
bool BatchQueue::has_unchecked_claim(const Waiting& waiting, const State& state) {
    std::vector<FreedCapacity::Node> none;  // a claim does not depend on where capacity was freed
    return waiting.checked != freed_.epoch() && !is_hopeless(waiting, state) && is_covered(waiting, state) &&
           might_fit(waiting, none, state);
}

BatchQueue::Waiting* BatchQueue::next_claimant(const State& state) {
    if (state.quotas.empty()) return nullptr;
    // A guarantee covers services first, and they would displace their own team's batch work.
    for (const bool services : {true, false})
        for (auto& [rank, waiting] : queue_) {
            if (is_service(*waiting.eval) != services) continue;
            if (waiting.covered_since != 0 && !is_covered(waiting, state)) waiting.covered_since = 0;
            const bool is_due = waiting.claim_again_at <= now_ && !waiting.never_fits();
            if (has_unchecked_claim(waiting, state) || (is_due && is_covered(waiting, state)))
                return &waiting;
        }
    return nullptr;
}

// Returns a job whose outdated reservation keeps a teammate from using the guarantee. The renewed reservation
// may leave it to that teammate, who would then evict any borrower that had started meanwhile.
BatchQueue::Waiting* BatchQueue::next_outdated_holder(const State& state) {
    for (const auto& id : reserving_) {
        auto* holder = find(id);
        if (holder->forecast->holds_guarantee() &&
            holder->basis != forecast_basis(*holder->forecast, state) && defers_claim(*holder, state))
            return holder;
    }
    return nullptr;
}

// Returns how many allocations the job may place before the next of its teammates holds fewer GPUs, or 0 for
// no limit. Without it, an array would take all GPUs that are freed together.
int64_t BatchQueue::allocations_before_teammate(const Waiting& waiting, const State& state) {
    if (!waiting.job || !order_.has_rivals(*waiting.job)) return 0;
    const auto& job = *waiting.job;
    double gpus = 0;
    for (const auto& group : job.task_groups()) gpus = std::max(gpus, accelerators_needed(state, job, group));
    if (gpus == 0) return 0;
    const QueueRank own = order_.rank_of(waiting);
    auto freed = freed_.nodes(state);
    for (auto it = queue_.upper_bound(own); it != queue_.end() && own.is_peer_of(it->first); ++it) {
        const auto& other = it->second;
        const bool is_teammate = other.job && other.job->namespace_() == job.namespace_() &&
                                 other.job->submitter() != job.submitter();
        if (!is_teammate || !(other.postponed || might_fit(other, freed, state))) continue;
        const int64_t lead = milligpus_held_by(state, job.namespace_(), other.job->submitter()) -
                             milligpus_held_by(state, job.namespace_(), job.submitter());
        return std::max<int64_t>(1, std::llround(static_cast<double>(lead) / kMilliPerUnit / gpus));
    }
    return 0;
}

EvalPtr BatchQueue::begin_turn(Waiting& waiting, bool wants_forecast, const State& state) {
    auto eval = waiting.eval;
    const int64_t allocations_max = allocations_before_teammate(waiting, state);
    current_ = Turn{std::move(waiting), wants_forecast, false, allocations_max};
    ++turns_;
    queue_.erase(ranks_.extract(queued_job_id(*eval)).mapped());
    return eval;
}

// Gives a turn to the first covered job that might fit. Failing that, gives it to the first job that might
// fit, or that is entitled to a reservation and has no forecast.
EvalPtr BatchQueue::scan(const State& state) {
    if (auto* claimant = failed_claims_ < kFailedClaimsMax ? next_claimant(state) : nullptr) {
        auto eval = begin_turn(*claimant, false, state);
        current_->claims = true;
        return eval;
    }
    if (auto* holder = next_outdated_holder(state)) {
        auto eval = begin_turn(*holder, true, state);
        current_->claims = true;  // it is out of turn, so it must not borrow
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
    for (auto& [rank, waiting] : queue_) {
        const int lane_limit = waiting.age_level > 0 ? kAgedLaneReservationsMax : kLaneReservationsMax;
        const bool entitled = order_.is_fair_share() && waiting.job && !waiting.exceeds_quota &&
                              in_lane[waiting.lane] < lane_limit && std::ssize(ahead) < kReservationsMax;
        if (waiting.forecast && !entitled) {
            replace_forecast(waiting, nullptr);
            freed = freed_.nodes(state);
            std::ranges::for_each(ahead, note);
        }
        const bool lacks_forecast = entitled && !waiting.forecast;
        if (lacks_forecast || waiting.postponed || might_fit(waiting, freed, state))
            return begin_turn(waiting, lacks_forecast, state);
        waiting.checked = freed_.epoch();
        if (!waiting.reserves()) continue;
        ++in_lane[waiting.lane];
        note(ahead.emplace_back(waiting.forecast.get()));
    }
    // Reservations that were dropped during the pass did not hold back the jobs before them.
    for (auto& [rank, waiting] : queue_)
        if (std::exchange(waiting.checked, freed_.epoch()) == freed_.epoch()) break;
    return nullptr;
}

// Gives a turn to the next job whose forecast is out of date.
EvalPtr BatchQueue::refresh(const State& state) {
    while (!outdated_.empty()) {
        auto* waiting = find(outdated_.back());
        outdated_.pop_back();
        if (waiting && waiting->forecast && is_outdated(*waiting, state))
            return begin_turn(*waiting, true, state);
    }
    return nullptr;
}

bool BatchQueue::holds_back(const EvalPtr& arrival) {
    const auto& trigger = arrival->triggered_by();
    const bool is_batch = arrival->type() == model::kJobTypeBatch;
    if (!is_batch && arrival->type() != model::kJobTypeSysBatch) return false;
    const std::lock_guard lock(mutex_);
    if (!current_) return false;
    if (is_batch) {
        const bool brings_new_work = trigger == model::kTriggerJobRegister ||
                                     trigger == model::kTriggerPeriodicJob ||
                                     trigger == model::kTriggerArrayProgress;
        // These can come with freed capacity, and must not let a waiting job pass those ahead of it.
        const bool would_jump_queue =
            (trigger == model::kTriggerAllocStop || trigger == model::kTriggerNodeUpdate) &&
            find(queued_job_id(*arrival));
        if (!brings_new_work && !would_jump_queue) return false;
    }
    // A sysbatch job is not in the queue, but a covered job would evict it like any other borrower.
    if (!current_->claims && (!is_batch || arrival->priority() > current_->waiting.priority)) return false;
    arrivals_.push_back(arrival);
    return true;
}

std::vector<EvalPtr> BatchQueue::next(const State& state, int64_t now) {
    const std::lock_guard lock(mutex_);
    // Wait if a job is being scheduled, or if `state` does not show the latest freed capacity yet. In the
    // second case, the thread that reported the capacity calls next() again.
    if (current_ || state.index < index_) return {};
    now_ = now;
    const bool review = outdated_.empty() && std::abs(now - reviewed_at_) >= kReviewIntervalNs;
    if (review) {
        order_.forget_people();  // some may no longer wait
        for (const auto& [rank, waiting] : queue_) order_.add(waiting, waiting.job.get());
        reopen_demoted(state);
        needs_scan_ = needs_scan_ || next_claimant(state);
    }
    if (queue_.empty()) {
        lanes_.clear();
    } else if (needs_scan_ || review) {
        reorder(state);
        if (auto eval = needs_scan_ ? scan(state) : nullptr) {
            auto ready = current_->claims ? std::vector<EvalPtr>() : take_sysbatch(arrivals_);
            ready.push_back(std::move(eval));
            return ready;
        }
    }
    needs_scan_ = false;
    freed_.forget_nodes();
    if (review) {
        reviewed_at_ = now;
        std::vector<const Waiting*> unreserved;
        for (const auto& [rank, waiting] : queue_)
            if (waiting.forecast && !waiting.reserves() && is_outdated(waiting, state))
                unreserved.push_back(&waiting);
        std::ranges::stable_sort(unreserved, {}, [](const Waiting* one) { return one->forecast->made_at(); });
        unreserved.resize(std::min(unreserved.size(), kUnreservedPerReviewMax));
        for (const auto* waiting : unreserved) outdated_.push_back(queued_job_id(*waiting->eval));
        for (auto it = queue_.rbegin(); it != queue_.rend(); ++it)
            if (it->second.reserves()) outdated_.push_back(it->first.job);
    }
    auto ready = std::exchange(arrivals_, {});
    if (auto eval = refresh(state)) ready.insert(ready.begin(), std::move(eval));
    return ready;
}

uint64_t BatchQueue::turn() const {
    const std::lock_guard lock(mutex_);
    return current_ ? turns_ : 0;
}

std::vector<EvalPtr> BatchQueue::expire_turn(uint64_t turn) {
    const std::lock_guard lock(mutex_);
    if (turn == turns_) end_turn();
    return std::exchange(arrivals_, {});
}

size_t BatchQueue::size() const {
    const std::lock_guard lock(mutex_);
    return queue_.size() + (current_ ? 1 : 0);
}

size_t BatchQueue::count(const std::function<bool(const model::Evaluation&)>& which) const {
    const std::lock_guard lock(mutex_);
    return static_cast<size_t>(
        std::ranges::count_if(queue_, [&](const auto& entry) { return which(*entry.second.eval); }));
}

std::vector<QueueEntry> BatchQueue::entries(const State& state, const EvalPtr& planned) const {
    const std::lock_guard lock(mutex_);
    std::vector<QueueEntry> out;
    for (const auto& [rank, waiting] : queue_) out.push_back(waiting);
    const auto insert = [&](const QueueEntry& entry) {
        std::erase_if(out, [&](const QueueEntry& other) {
            return other.eval->job_id() == entry.eval->job_id() &&
                   other.eval->namespace_() == entry.eval->namespace_();
        });
        const auto precedes = [&, rank = order_.rank_of(entry)](const QueueEntry& other) {
            return order_.rank_of(other) < rank;
        };
        out.insert(std::ranges::partition_point(out, precedes), entry);
    };
    if (current_) insert(current_->waiting);
    if (planned) insert(order_.entry_for(planned, state, now_));
    return out;
}

void BatchQueue::set_queue_position(model::Evaluation& eval,
                                    const std::function<bool(const std::string&)>& counts) {
    if (eval.status() != model::kEvalStatusBlocked || eval.triggered_by() == model::kTriggerMaxPlans) return;
    const JobId id = queued_job_id(eval);
    const std::lock_guard lock(mutex_);
    const QueueEntry unknown{.eval = std::make_shared<model::Evaluation>(eval),
                             .submitted = eval.job_modify_index(),
                             .priority = eval.priority()};
    const QueueEntry* own = find(id);
    if (own ? own->never_fits() : eval.type() != model::kJobTypeBatch) return;
    const QueueRank rank = order_.rank_of(own ? *own : unknown);
    int64_t place = 1, length = 1;
    const auto count_in = [&](const QueueRank& other, const QueueEntry& entry) {
        if (other.job == id || entry.never_fits() || !counts(other.job.first)) return;
        place += other < rank;
        ++length;
    };
    for (const auto& [other, waiting] : queue_) count_in(other, waiting);
    if (current_) count_in(order_.rank_of(current_->waiting), current_->waiting);
    eval.set_queue_place(place);
    eval.set_queue_length(length);
}

}  // namespace drover::server
