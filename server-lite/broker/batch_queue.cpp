// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/batch_queue.h"

#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/broker/blocked_evals.h"
#include "server-lite/broker/eval_broker.h"
#include "server-lite/broker/fair_share.h"
#include "server-lite/broker/forecast_changes.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/scheduler/quota/preempt.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"
#include "server-lite/scheduler/quota/quota_headroom.h"

namespace drover::server {
namespace {

// The limit per namespace and node pool keeps one team, or one full pool, from taking all reservations.
constexpr int kLaneReservationsMax = 2, kAgedLaneReservationsMax = 8, kReservationsMax = 64;
constexpr int64_t kForecastLifetimeNs = 10 * kMinute;
// Any number of jobs can have a forecast without a reservation, so a review renews only the oldest.
constexpr size_t kUnreservedPerReviewMax = 16;

// Returns the time at which the job's age level next rises.
int64_t next_ageing_of(const BatchQueue::Entry& entry) {
    return entry.age_level < kAgeLevelMax ? entry.since + age_level_threshold(entry.age_level + 1)
                                          : INT64_MAX;
}

JobId queued_job_id(const model::Evaluation& eval) {
    return {eval.namespace_(), eval.job_id()};
}

std::vector<Amounts> minimum_needs(const model::Evaluation& eval, const model::Job& job, const State& state) {
    // Report no minimum needs for a job that can also gain capacity by preemption or by replacing its own
    // allocations. Any freed capacity then triggers a retry.
    if (may_preempt(state.config(), job.type()) ||
        (job.version() > 0 && state.job_of_live_alloc(job.namespace_(), job.id())))
        return {};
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

bool BatchQueue::takes(const model::Evaluation& eval) {
    return eval.type() == model::kJobTypeBatch && eval.triggered_by() != model::kTriggerMaxPlans;
}

bool BatchQueue::binds_service(const model::Evaluation& eval, const State& state) {
    if (eval.type() != model::kJobTypeService) return false;
    const auto ns = state.namespaces.get(eval.namespace_());
    const auto job = ns && ns->runs().queue_gpu_services() ? state.job(ns->name(), eval.job_id()) : nullptr;
    return job && std::ranges::any_of(job->task_groups(),
                                      [&](const auto& group) { return gpus_needed(state, *job, group) > 0; });
}

BatchQueue::Entry BatchQueue::entry_for(EvalPtr eval, const State& state) const {
    const auto job = state.job(eval->namespace_(), eval->job_id());
    int64_t since = job ? eligible_time(state, *job) : now_;
    // A job that is making progress does not age, or a large array would soon precede everything else.
    for (const auto& record : state.job_allocs(eval->namespace_(), eval->job_id()))
        since =
            std::max(since, record->brief.terminal() ? record->brief.modify_time : record->brief.create_time);
    const uint64_t submitted = job ? job->job_modify_index() : eval->job_modify_index();
    Entry entry{std::move(eval), submitted, since, fair_share_ ? age_level(now_ - since) : 0};
    if (job) entry.job_priority = job->priority();
    return entry;
}

BatchQueue::Rank BatchQueue::rank_of(const Entry& entry) const {
    const auto& eval = *entry.eval;
    const auto found = shares_.find(eval.namespace_());
    const ShareRank share = found == shares_.end() ? ShareRank() : found->second;
    const int level = entry.age_level + (share.light ? kAgeLevelMax : 0);
    return {-std::min<int64_t>(eval.priority(), entry.job_priority), -level, share.rank, entry.submitted,
            queued_job_id(eval)};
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
    arrivals_.clear();
    current_.reset();
}

EvalPtr BatchQueue::wait(EvalPtr eval, const State& state) {
    const JobId id = queued_job_id(*eval);
    Waiting waiting;
    waiting.job = state.job(id.first, id.second);
    waiting.quota_alone = waits_for_quota_alone(*eval);
    if (waiting.job) {
        waiting.needs = minimum_needs(*eval, *waiting.job, state);
        waiting.time_limit = time_limit_of(*waiting.job);
        waiting.guaranteed = QuotaHeadroom(state, *waiting.job).has_guarantee();
    }
    const std::lock_guard lock(mutex_);
    static_cast<Entry&>(waiting) = entry_for(eval, state);
    waiting.exceeds_quota = waiting.quota_alone && waiting.job && exceeds_quota_alone(state, *waiting.job);
    const bool had_turn = has_turn(eval->id());
    EvalPtr other = ranks_.contains(id) ? find(id)->eval : nullptr;
    if (other && other->id() == eval->id()) other = nullptr;
    if (other && waits_since(*other) > waits_since(*eval)) {
        if (had_turn) end_turn();
        return eval;
    }
    const Attempt attempt = attempts_[id];
    const bool up_to_date = attempt.epoch == freed_.epoch();
    if (auto* before = find(id); before && before->forecast && before->since == waiting.since &&
                                 before->submitted == waiting.submitted) {
        waiting.forecast = std::move(before->forecast);
        waiting.basis = before->basis;
    }
    drop(id);
    if (had_turn) end_turn();
    waiting.lane = lanes_.try_emplace({id.first, waiting.job ? waiting.job->node_pool() : ""}, lanes_.size())
                       .first->second;
    next_ageing_ = std::min(next_ageing_, next_ageing_of(waiting));
    needs_scan_ = true;
    const Rank& rank = ranks_[id] = rank_of(waiting);
    auto& queued = queue_[rank] = std::move(waiting);
    if (attempt.forecast) {
        replace_forecast(queued, attempt.forecast);
        queued.basis = forecast_basis(*attempt.forecast, state);
    }
    // Skip the events of this call: the job's own reservation never held it back.
    queued.checked = up_to_date ? freed_.epoch() : attempt.epoch;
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
        if (other.forecast && rank_of(waiting) < rank_of(other) &&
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

model::QueueContext BatchQueue::reservations_before(const model::Evaluation& eval, const State& state) {
    model::QueueContext context;
    const bool batch = eval.type() == model::kJobTypeBatch;
    if (reserving_.empty() || (!batch && !binds_service(eval, state))) return context;
    Entry entry = has_turn(eval.id()) ? Entry(current_->waiting)
                                      : entry_for(std::make_shared<model::Evaluation>(eval), state);
    if (!batch) entry.age_level = 0;  // a service that has run for long has not waited
    const Rank rank = rank_of(entry);
    for (const auto& id : reserving_)
        if (const auto& other = *find(id); id != rank.job && rank_of(other) < rank)
            *context.add_reservations() = *other.forecast;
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
    if (eval.type() != model::kJobTypeBatch)
        return binds_service(eval, state) ? dry_run_context(eval, state) : model::QueueContext();
    const std::lock_guard lock(mutex_);
    now_ = now;
    attempts_[queued_job_id(eval)] = {freed_.epoch()};
    auto context = reservations_before(eval, state);
    if (has_turn(eval.id()) && current_->wants_forecast) {
        context.set_wants_forecast(true);
        context.set_waiting_since(current_->waiting.since);
        if (const auto& previous = current_->waiting.forecast) *context.mutable_previous() = *previous;
    }
    return context;
}

// Sorts the queue again if namespaces have changed places or a job has aged.
void BatchQueue::reorder(const State& state) {
    const bool fair_share = uses_fair_share(state);
    auto shares = fair_share ? fair_share_ranks(state, now_) : ShareRanks();
    if (fair_share == fair_share_ && shares == shares_ && now_ < next_ageing_) return;
    fair_share_ = fair_share;
    shares_ = std::move(shares);
    next_ageing_ = INT64_MAX;
    needs_scan_ = true;
    for (auto unsorted = std::exchange(queue_, {}); !unsorted.empty();) {
        auto item = unsorted.extract(unsorted.begin());
        auto& waiting = item.mapped();
        waiting.age_level = fair_share_ ? age_level(now_ - waiting.since) : 0;
        if (fair_share_) next_ageing_ = std::min(next_ageing_, next_ageing_of(waiting));
        if (const Rank rank = rank_of(waiting); rank != item.key()) {
            item.key() = ranks_.at(rank.job) = rank;
            if (waiting.reserves()) waiting.basis = 0;
        }
        if (waiting.reserves()) reopen(*waiting.forecast);
        queue_.insert(queue_.end(), std::move(item));
    }
}

bool BatchQueue::is_outdated(const Waiting& waiting, const State& state) const {
    return now_ - waiting.forecast->made_at() >= kForecastLifetimeNs ||
           waiting.basis != forecast_basis(*waiting.forecast, state);
}

bool BatchQueue::might_fit(const Waiting& waiting, std::vector<FreedCapacity::Node>& freed,
                           const State& state) const {
    if (waiting.checked == freed_.epoch()) return false;
    if (freed_.anywhere_since(waiting.checked)) return true;
    const auto& eval = *waiting.eval;
    if (freed_.in_quota_since(eval.quota_limit_reached(), waiting.checked)) return true;
    if (waiting.quota_alone) return false;
    if (waiting.guaranteed && may_reclaim(state, *waiting.job)) return true;
    return std::ranges::any_of(freed, [&](FreedCapacity::Node& node) {
        const auto fits = [&](const Amounts& need) {
            return node.might_fit(need, {now_, waiting.time_limit}, state);
        };
        return waiting.checked < node.epoch &&
               (waiting.needs.empty() || std::ranges::any_of(waiting.needs, fits)) &&
               may_help(eval, node.node->computed_class());
    });
}

EvalPtr BatchQueue::begin_turn(Waiting& waiting, bool wants_forecast) {
    auto eval = waiting.eval;
    current_ = Turn{std::move(waiting), wants_forecast};
    ++turns_;
    queue_.erase(ranks_.extract(queued_job_id(*eval)).mapped());
    return eval;
}

// Gives a turn to the first job that might fit, or that is entitled to a reservation and has no forecast.
EvalPtr BatchQueue::scan(const State& state) {
    auto freed = freed_.nodes(state);
    std::vector<int> in_lane(lanes_.size());
    Reservations ahead;
    const auto note = [&](const model::Forecast* reservation) {
        for (auto& node : freed)
            if (reserves_node(*reservation, node.node->id())) node.reservations.push_back(reservation);
    };
    for (auto& [rank, waiting] : queue_) {
        const int lane_limit = waiting.age_level > 0 ? kAgedLaneReservationsMax : kLaneReservationsMax;
        const bool entitled = fair_share_ && waiting.job && !waiting.exceeds_quota &&
                              in_lane[waiting.lane] < lane_limit && std::ssize(ahead) < kReservationsMax;
        if (waiting.forecast && !entitled) {
            replace_forecast(waiting, nullptr);
            freed = freed_.nodes(state);
            std::ranges::for_each(ahead, note);
        }
        const bool lacks_forecast = entitled && !waiting.forecast;
        if (lacks_forecast || might_fit(waiting, freed, state)) return begin_turn(waiting, lacks_forecast);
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
        if (waiting && waiting->forecast && is_outdated(*waiting, state)) return begin_turn(*waiting, true);
    }
    return nullptr;
}

bool BatchQueue::holds_back(const EvalPtr& arrival) {
    const auto& trigger = arrival->triggered_by();
    if (!takes(*arrival) || (trigger != model::kTriggerJobRegister && trigger != model::kTriggerPeriodicJob &&
                             trigger != model::kTriggerArrayProgress))
        return false;
    const std::lock_guard lock(mutex_);
    if (!current_ || arrival->priority() > current_->waiting.eval->priority()) return false;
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
    if (queue_.empty()) {
        lanes_.clear();
    } else if (needs_scan_ || review) {
        reorder(state);
        if (auto eval = needs_scan_ ? scan(state) : nullptr) return {std::move(eval)};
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

std::vector<BatchQueue::Entry> BatchQueue::entries(const State& state, const EvalPtr& planned) const {
    const std::lock_guard lock(mutex_);
    std::vector<Entry> out;
    for (const auto& [rank, waiting] : queue_) out.push_back(waiting);
    const auto insert = [&](const Entry& entry) {
        std::erase_if(out, [&](const Entry& other) {
            return other.eval->job_id() == entry.eval->job_id() &&
                   other.eval->namespace_() == entry.eval->namespace_();
        });
        const auto precedes = [&, rank = rank_of(entry)](const Entry& other) {
            return rank_of(other) < rank;
        };
        out.insert(std::ranges::partition_point(out, precedes), entry);
    };
    if (current_) insert(current_->waiting);
    if (planned) insert(entry_for(planned, state));
    return out;
}

void BatchQueue::set_queue_position(model::Evaluation& eval,
                                    const std::function<bool(const std::string&)>& counts) {
    if (eval.status() != model::kEvalStatusBlocked || !takes(eval)) return;
    const JobId id = queued_job_id(eval);
    const std::lock_guard lock(mutex_);
    const Entry unknown{std::make_shared<model::Evaluation>(eval), eval.job_modify_index()};
    const Entry* own = find(id);
    if (own && own->never_fits()) return;
    const Rank rank = rank_of(own ? *own : unknown);
    int64_t place = 1, length = 1;
    const auto count_in = [&](const Rank& other, const Entry& entry) {
        if (other.job == id || entry.never_fits() || !counts(other.job.first)) return;
        place += other < rank;
        ++length;
    };
    for (const auto& [other, waiting] : queue_) count_in(other, waiting);
    if (current_) count_in(rank_of(current_->waiting), current_->waiting);
    eval.set_queue_place(place);
    eval.set_queue_length(length);
}

}  // namespace drover::server
