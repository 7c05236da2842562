// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota/quota_headroom.h"

#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/scheduler/quota/preempt.h"
#include "server-lite/serving/drains.h"

namespace drover::server {
namespace {

// Returns true if the job may replace this allocation of its own with one that has a new time limit.
bool may_restart_time_limit(const model::Job& job, const AllocRecord& record) {
    if (record.brief.job_id != job.id() || record.brief.ns != job.namespace_()) return false;
    if (record.job->job_modify_index() != job.job_modify_index()) return true;
    const auto* group = model::find_group(job, record.alloc.task_group());
    return group && group->gang().empty() && record.alloc->desired_transition().migrate();
}

// Shares leave an evacuated GPU one at a time, so their quota needs another before it has given that one up.
void allow_for_evacuation(const State& state, const model::Job& job, QuotaDimensions& limits) {
    QuotaUse leaving;
    for (const auto& record : state.job_allocs(job.namespace_(), job.id()))
        if (!record->brief.client_terminal && has_evacuated_device(state, *record))
            leaving.add(QuotaUse(*record->alloc));
    for (auto& limit : limits)
        for (const auto& [kind, gpus] : leaving.shared_gpus)
            if (limit.device) limit.amount += limit.of(kind, std::ssize(gpus) * kDeviceParts);
}

// Batch work that can preempt a service by priority also precedes its claim. Otherwise the replica would
// evict another team's borrower, that one the batch work, and that the replica, without end.
bool precedes_service(const State& state, const model::Job& other, const model::Job& service) {
    return !model::runs_to_completion(other.type()) ||
           (may_preempt(state.config(), other.type()) &&
            other.priority() - service.priority() >= kPreemptionDelta);
}

}  // namespace

QuotaHeadroom::QuotaHeadroom(const State& state, const model::Job& job) : state_(&state), job_(&job) {
    const auto quota = quota_name_of(state, job.namespace_());
    const auto& limit = quota_limit_in(state, quota, job.region());
    limits_ = dimensions_of(state, limit.region_limit());
    guaranteed_ = dimensions_of(state, limit.guaranteed());
    if (limits_.empty() && guaranteed_.empty()) return;
    name_ = quota;
    reserved_.resize(limits_.size());
    reserved_guarantees_.resize(guaranteed_.size());
    now_ = before_ = use_of_quota(state, name_);
    if (!now_.shared_gpus.empty() && job.type() == model::kJobTypeService)
        allow_for_evacuation(state, job, limits_);
    auto stopping = stopping_use_of_quota(state, name_);
    for (const auto& one : limits_) stopping_now_.push_back(one.of(stopping));
    // The replacements of other jobs are not looked up. Counting both for a while errs on the safe side.
    if (stopping.allocs > 0)
        for (const auto& record : state.job_allocs(job.namespace_(), job.id())) {
            if (!is_stopping(*record) || is_gone(state, record->alloc->node_id())) continue;
            const auto next = state.alloc(record->alloc->next_allocation());
            if (!next || !takes_quota(*next)) continue;
            const QuotaUse old_use(*record->alloc), use(*next->alloc);
            for (size_t i = 0; i < limits_.size(); ++i)
                stopping_now_[i] -= std::min(limits_[i].of(old_use), limits_[i].of(use));
        }
    stopping_before_ = stopping_now_;
}

void QuotaHeadroom::add(const model::Allocation& placed, int times) {
    if (name_.empty()) return;
    const QuotaUse use(placed);
    add_use(*job_, use, times);
    const auto previous = state_->alloc(placed.previous_allocation());
    for (size_t i = 0; i < limits_.size(); ++i)
        stopping_now_[i] -= times * shared_amount(limits_[i], previous.get(), limits_[i].of(use));
}

bool QuotaHeadroom::has_service_claims() const {
    return has_guarantee() && job_->type() == model::kJobTypeService;
}

void QuotaHeadroom::add_use(const model::Job& of, const QuotaUse& use, int by) {
    now_.add(use, by);
    if (has_service_claims() && precedes_service(*state_, of, *job_)) service_changes_.emplace_back(use, by);
}

const QuotaUse& QuotaHeadroom::service_use() const {
    if (!service_use_) {
        service_use_.emplace();
        for (const auto& record : allocs_of_quota(*state_, name_))
            if (precedes_service(*state_, *record->job, *job_)) service_use_->add(QuotaUse(*record->alloc));
    }
    for (const auto& [use, by] : std::exchange(service_changes_, {})) service_use_->add(use, by);
    return *service_use_;
}

bool QuotaHeadroom::counts(const AllocRecord& record) const {
    return !name_.empty() && takes_quota(record) && quota_name_of(*state_, record.brief.ns) == name_ &&
           !vacated_.contains(&record);
}

// The plan stops another job's allocation only by preempting it, and that takes a bounded time.
bool QuotaHeadroom::takes_time_to_stop(const AllocRecord& record) const {
    return record.brief.job_id == job_->id() && record.brief.ns == job_->namespace_() &&
           !record.brief.client_terminal && !is_gone(*state_, record.alloc->node_id());
}

int64_t QuotaHeadroom::shared_amount(const QuotaDimension& limit, const AllocRecord* previous,
                                     int64_t amount) const {
    if (!previous || !takes_time_to_stop(*previous) || !previous->alloc->next_allocation().empty()) return 0;
    return std::min(amount, limit.of(QuotaUse(*previous->alloc)));
}

void QuotaHeadroom::count(const AllocRecord& record, int by) {
    if (!counts(record)) return;
    const QuotaUse use(*record.alloc);
    add_use(*record.job, use, by);
    if (!takes_time_to_stop(record)) return;
    for (size_t i = 0; i < limits_.size(); ++i) stopping_now_[i] -= by * limits_[i].of(use);
}

void QuotaHeadroom::release(const AllocRecord& record) {
    count(record, -1);
}

void QuotaHeadroom::restore(const AllocRecord& record) {
    count(record, 1);
}

void QuotaHeadroom::vacate_stopping() {
    std::ranges::fill(stopping_now_, 0);
    stopping_before_ = stopping_now_;
}

void QuotaHeadroom::vacate(const AllocRecord& record) {
    if (!counts(record)) return;
    const QuotaUse use(*record.alloc);
    add_use(*record.job, use, -1);
    before_.add(use, -1);
    vacated_.insert(&record);
}

void QuotaHeadroom::respect(const Reservations& reservations, RunWindow window) {
    if (name_.empty()) return;
    std::vector<std::pair<const model::Forecast*, QuotaUse>> own;
    for (const auto* one : reservations)
        if (one->quota() == name_ && (!limits_.empty() || one->holds_guarantee()) &&
            conflicts_in_quota(*one, window))
            own.emplace_back(one, reserved_use(*one));
    if (own.empty()) return;
    std::vector<QuotaUse> ended(own.size());
    for (const auto& record : allocs_of_quota(*state_, name_)) {
        // A replacement takes over its predecessor's quota, which must not also count for the reservations.
        if (vacated_.contains(record.get()) || may_restart_time_limit(*job_, *record)) continue;
        const QuotaUse use(*record->alloc);
        for (size_t at = 0; at < own.size(); ++at)
            if (ends_before(*record, *own[at].first)) ended[at].add(use);
    }
    for (size_t at = 0; at < own.size(); ++at) {
        const auto& [reservation, use] = own[at];
        QuotaUse started, holding;
        for (const auto& [other, its_use] : own) {
            if (!runs_at(*other, reservation->start())) continue;
            started.add(its_use);
            if (other->holds_guarantee()) holding.add(its_use);
        }
        for (size_t i = 0; i < limits_.size(); ++i)
            reserved_[i] = std::max(reserved_[i], limits_[i].of(started) - limits_[i].of(ended[at]));
        for (size_t i = 0; i < guaranteed_.size(); ++i) {
            if (!reservation->holds_guarantee() || guaranteed_[i].of(use) == 0) continue;
            const int64_t growth = guaranteed_[i].of(holding) - guaranteed_[i].of(ended[at]);
            auto& [held, needed] = reserved_guarantees_[i];
            held = std::max(held.value_or(0), growth);
            if (reservation->needs_guarantee()) needed = std::max(needed.value_or(growth), growth);
        }
    }
}

void QuotaHeadroom::add_reserved_shortages(const QuotaDemand& demand, std::vector<std::string>& out) const {
    const auto check = [&](const QuotaDimension& dimension, int64_t reserved, std::string_view kind) {
        const int64_t wanted = demand.of(dimension, now_), used = dimension.of(now_);
        if (wanted == 0 || used + reserved + wanted <= dimension.amount || !claim(demand).empty()) return;
        out.push_back(fmt::format("{} of quota {}: {}{} requested, {} {} {}, {} used", dimension.name, name_,
                                  dimension.text(wanted), dimension.unit, dimension.text(dimension.amount),
                                  kind, model::kQuotaIsReserved, dimension.text(used)));
    };
    for (size_t i = 0; i < limits_.size(); ++i)
        if (reserved_[i] > 0) check(limits_[i], reserved_[i], "allowed");
    for (size_t i = 0; i < guaranteed_.size(); ++i)
        if (const auto needed = reserved_guarantees_[i].needed) check(guaranteed_[i], *needed, "guaranteed");
}

std::vector<std::string> QuotaHeadroom::lacks(const QuotaDemand& demand) const {
    std::vector<std::string> out;
    for (size_t i = 0; i < limits_.size(); ++i) {
        const auto& limit = limits_[i];
        const int64_t alone = demand.of(limit),
                      wanted = now_.shared_gpus.empty() ? alone : demand.of(limit, now_);
        const int64_t running = limit.of(now_), before = limit.of(before_);
        const int64_t stopping =
            std::max<int64_t>(0, stopping_now_[i] - shared_amount(limit, demand.replaces, alone));
        if (running + wanted <= std::max(limit.amount, before) &&
            running + stopping + wanted <= std::max(limit.amount, before + stopping_before_[i]))
            continue;
        out.push_back(fmt::format(
            "{} of quota {}: {}{} requested, {} allowed, {} used{}{}", limit.name, name_, limit.text(wanted),
            limit.unit, limit.text(limit.amount), limit.text(running + stopping),
            stopping > 0 ? fmt::format(" ({} still stopping)", limit.text(stopping)) : "",
            alone > limit.amount ? model::kExceedsWholeQuota : ""));
    }
    if (out.empty()) add_reserved_shortages(demand, out);
    return out;
}

bool QuotaHeadroom::never_fits(const QuotaDemand& demand) const {
    return std::ranges::any_of(limits_, [&](const auto& limit) { return demand.of(limit) > limit.amount; });
}

bool QuotaHeadroom::covers(const QuotaDemand& demand) const {
    return !claim(demand, std::vector<ReservedGuarantee>(guaranteed_.size())).empty();
}

Claim QuotaHeadroom::claim(const QuotaDemand& demand,
                           const std::vector<ReservedGuarantee>& reservations) const {
    Claim out;
    for (size_t i = 0; i < guaranteed_.size(); ++i) {
        const auto& guarantee = guaranteed_[i];
        const int64_t wanted = demand.of(guarantee, now_);
        if (wanted == 0 && demand.of(guarantee) == 0) continue;
        const int64_t excess = guarantee.of(now_) + wanted - guarantee.amount;
        const auto& reserved = reservations[i].held;
        // A share of a GPU that the quota already uses adds nothing now, but may keep it from a reservation.
        const int64_t prolonged = reserved ? demand.of(guarantee) - wanted : 0;
        const int64_t held = reserved.value_or(0) + prolonged;
        const auto fits_beside = [&](const QuotaUse& use) {
            return guarantee.of(use) + demand.of(guarantee, use) + held <= guarantee.amount;
        };
        if (excess + held > 0 && !(has_service_claims() && fits_beside(service_use()))) return {};
        // A share counts as a GPU of its own, since what is left of the quota's GPUs may be another person's,
        // or may only be free because its victim has left.
        out.push_back({guarantee, excess - wanted + demand.of(guarantee)});
    }
    return out;
}

bool exceeds_quota_alone(const State& state, const model::Job& job) {
    const QuotaHeadroom headroom(state, job);
    return !headroom.name().empty() &&
           std::ranges::any_of(startable_demands(state, job),
                               [&](const auto& demand) { return headroom.never_fits(demand); });
}

bool exceeds_quota_alone(const model::AllocationMetric& metric) {
    const auto& messages = metric.quota_exhausted();
    return std::any_of(messages.begin(), messages.end(), [](const auto& text) {
        return model::quota_shortage_kind(text) == model::QuotaShortageKind::NeverFits;
    });
}

bool waits_for_quota_alone(const model::Evaluation& eval) {
    const auto& failed = eval.failed_tg_allocs();
    return !eval.quota_limit_reached().empty() && !failed.empty() &&
           std::all_of(failed.begin(), failed.end(),
                       [](const auto& group) { return !group.second.quota_exhausted().empty(); });
}

bool still_lacks_quota(const State& state, const model::Evaluation& eval, const model::Job& job,
                       const Reservations& reservations, int64_t now) {
    if (eval.status() != model::kEvalStatusBlocked || !waits_for_quota_alone(eval) ||
        eval.job_modify_index() != job.job_modify_index())
        return false;
    QuotaHeadroom headroom(state, job);
    // A job with unfinished allocations may replace them, so it needs a full evaluation.
    const auto unfinished = [](const AllocPtr& record) { return !record->brief.client_terminal; };
    if (headroom.name() != eval.quota_limit_reached() ||
        std::ranges::any_of(state.job_allocs(job.namespace_(), job.id()), unfinished))
        return false;
    // So does one that may free quota by eviction, or whose message names a limit that has changed.
    const bool may_evict = may_preempt(state.config(), job.type()) ||
                           (job.type() == model::kJobTypeService && headroom.has_guarantee());
    if (may_evict || state.quotas.get(headroom.name())->modify_index() > eval.snapshot_index()) return false;
    const auto all_lack = [&] {
        return std::all_of(eval.failed_tg_allocs().begin(), eval.failed_tg_allocs().end(),
                           [&](const auto& failed) {
                               const auto* group = model::find_group(job, failed.first);
                               return group && !headroom.lacks({state, job, {{group, 1}}}).empty();
                           });
    };
    if (all_lack()) return true;
    // One full evaluation must first record that a reservation is the cause.
    const auto& recorded = eval.failed_tg_allocs().begin()->second.quota_exhausted(0);
    if (model::quota_shortage_kind(recorded) != model::QuotaShortageKind::Reserved) return false;
    headroom.respect(reservations, {now, time_limit_of(job)});
    return all_lack();
}

}  // namespace drover::server
