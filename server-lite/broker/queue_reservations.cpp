// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/queue_reservations.h"

#include <ranges>

#include "server-lite/broker/forecast_changes.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"

namespace drover::server {
namespace {

constexpr int64_t kForecastLifetimeNs = 10 * kMinute;
// Any number of jobs can have a forecast without a reservation, so a review renews only the oldest.
constexpr size_t kUnreservedPerReviewMax = 16;

bool is_outdated(const WaitingJob& waiting, const State& state, int64_t now) {
    const int64_t expires_at = waiting.forecast->expires_at();
    return now - waiting.forecast->made_at() >= kForecastLifetimeNs ||
           (expires_at != 0 && now >= expires_at) ||
           waiting.basis != forecast_basis(*waiting.forecast, state);
}

}  // namespace

std::vector<std::shared_ptr<const model::Forecast>> QueueReservations::all() {
    std::vector<std::shared_ptr<const model::Forecast>> out;
    out.reserve(reserving_.size());
    for (const auto& id : reserving_) out.push_back(jobs_.find(id)->forecast);
    return out;
}

model::QueueContext QueueReservations::binding(const model::Evaluation& eval, const State& state,
                                               int64_t now) {
    model::QueueContext context;
    QueueEntry entry = jobs_.has_turn(eval.id())
                           ? QueueEntry(jobs_.turn()->waiting)
                           : jobs_.order().entry_for(std::make_shared<model::Evaluation>(eval), state, now);
    if (is_service_eval(eval) && !jobs_.has_turn(eval.id()))
        entry.age_level = 0;  // running for long is not waiting
    const QueueRank rank = jobs_.order().rank_of(entry);
    const auto ns = state.namespaces.get(eval.namespace_());
    const bool respects_batch = !is_service_eval(eval) || (ns && ns->runs().queue_gpu_services());
    const Contender job{
        .is_service = is_service_eval(eval),
        .priority = entry.priority,
        .precedence = precedence_of(jobs_.find(rank.job), state),
        .respects_batch = respects_batch,
        .is_serving = !respects_batch && state.job_of_live_alloc(eval.namespace_(), eval.job_id())};
    const auto quota = quota_name_of(state, eval.namespace_());
    for (const auto& id : reserving_) {
        if (id == rank.job) continue;
        const auto& other = *jobs_.find(id);
        const ReservationHolder holder{.is_service = is_service_eval(*other.eval),
                                       .priority = other.priority,
                                       .precedence = precedence_of(&other, state),
                                       .is_ahead = jobs_.order().rank_of(other) < rank,
                                       .shares_quota = other.forecast->quota() == quota,
                                       .reclaims = other.forecast->reclaims()};
        if (holder.precedence != Precedence()) promoted_[id] = holder.precedence;
        if (reservation_binds(holder, job)) *context.add_reservations() = *other.forecast;
    }
    return context;
}

void QueueReservations::clear() {
    reserving_.clear();
    promoted_.clear();
}

void QueueReservations::replace_forecast(WaitingJob& waiting,
                                         std::shared_ptr<const model::Forecast> forecast) {
    const auto before = std::exchange(waiting.forecast, std::move(forecast));
    const auto& after = waiting.forecast;
    if (!before && !after) return;
    if (waiting.reserves())
        reserving_.insert(queued_job_id(*waiting.eval));
    else
        reserving_.erase(queued_job_id(*waiting.eval));
    if (before && after && same_reservation(*before, *after)) return;
    if (before) reopen_(*before);
    // Later reservations on the same nodes were planned around the old one.
    for (const auto& id : reserving_) {
        auto& other = *jobs_.find(id);
        if (other.forecast && jobs_.order().rank_of(waiting) < jobs_.order().rank_of(other) &&
            ((before && share_capacity(*before, *other.forecast)) ||
             (after && share_capacity(*after, *other.forecast))))
            other.basis = 0;
    }
}

void QueueReservations::outdate_in_quota(const std::string& quota) {
    for (const auto& id : reserving_)
        if (auto& waiting = *jobs_.find(id); waiting.forecast && waiting.forecast->quota() == quota)
            waiting.basis = 0;
}

bool QueueReservations::defers_claim(const WaitingJob& holder, const State& state) {
    if (!holder.reserves() || !holder.forecast->holds_guarantee()) return false;
    const auto could_claim = [&](const WaitingJob& other) {
        return &other != &holder && !other.never_fits() &&
               quota_name_of(state, other.eval->namespace_()) == holder.forecast->quota() &&
               jobs_.is_covered(other, state);
    };
    return (jobs_.turn() && could_claim(jobs_.turn()->waiting)) ||
           std::ranges::any_of(jobs_.ranked() | std::views::values, could_claim);
}

Precedence QueueReservations::precedence_of(const WaitingJob* waiting, const State& state) {
    if (!waiting || state.quotas.empty()) return {};
    return {jobs_.is_covered(*waiting, state), defers_claim(*waiting, state)};
}

void QueueReservations::reopen_demoted(const State& state) {
    std::erase_if(promoted_, [&](const auto& one) {
        const auto* holder = jobs_.find(one.first);
        if (holder && precedence_of(holder, state) == one.second) return false;
        if (holder && holder->reserves()) reopen_(*holder->forecast);
        return true;
    });
}

WaitingJob* QueueReservations::next_outdated_holder(const State& state) {
    for (const auto& id : reserving_) {
        auto* holder = jobs_.find(id);
        if (holder->forecast->holds_guarantee() &&
            holder->basis != forecast_basis(*holder->forecast, state) && defers_claim(*holder, state))
            return holder;
    }
    return nullptr;
}

void QueueReservations::plan_renewals(const State& state, int64_t now) {
    std::vector<const WaitingJob*> unreserved;
    for (const auto& [rank, waiting] : jobs_.ranked())
        if (waiting.forecast && !waiting.reserves() && is_outdated(waiting, state, now))
            unreserved.push_back(&waiting);
    std::ranges::stable_sort(unreserved, {}, [](const WaitingJob* one) { return one->forecast->made_at(); });
    unreserved.resize(std::min(unreserved.size(), kUnreservedPerReviewMax));
    for (const auto* waiting : unreserved) renewals_.push_back(queued_job_id(*waiting->eval));
    for (auto it = jobs_.ranked().rbegin(); it != jobs_.ranked().rend(); ++it)
        if (it->second.reserves()) renewals_.push_back(it->first.job);
}

WaitingJob* QueueReservations::next_renewal(const State& state, int64_t now) {
    while (!renewals_.empty()) {
        auto* waiting = jobs_.find(renewals_.back());
        renewals_.pop_back();
        if (waiting && waiting->forecast && is_outdated(*waiting, state, now)) return waiting;
    }
    return nullptr;
}

}  // namespace drover::server
