// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota/limit_raise.h"

#include "model/gang_lifecycle.h"
#include "model/status.h"
#include "server-lite/scheduler/hardware/amounts.h"
#include "server-lite/scheduler/quota/quota_dimension.h"

namespace drover::server {
namespace {

// Returns the job's allocations that end before the reservation begins, but would not with the new limits.
std::set<AllocPtr> extended_past(const State& state, const model::Job& updated,
                                 const model::Forecast& reservation, int64_t now) {
    std::set<AllocPtr> out;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(updated), [&](const AllocPtr& record) {
        if (record->brief.terminal()) return;
        const auto* before = model::find_group(*record->job, record->alloc.task_group());
        const auto* after = model::find_group(updated, record->alloc.task_group());
        if (!before || !after) return;
        const bool shares_deadline = !before->gang().empty() && record->alloc->gang().deadline() != 0;
        const auto limit_in = [&](const model::Job& job, const model::TaskGroup& group) {
            return shares_deadline ? model::gang_time_limit(job, group.gang()) : group_time_limit(group);
        };
        const int64_t old_limit = limit_in(*record->job, *before);
        if (old_limit == 0 || !ends_before(*record, reservation)) return;
        const int64_t limit = limit_in(updated, *after), raise = limit - old_limit;
        if (limit == 0 || (raise > 0 && expected_end(*record, now).time + raise > reservation.start()))
            out.insert(record);
    });
    return out;
}

bool overbooks_node(const State& state, const std::string& node_id, const model::Forecast& reservation,
                    const Reservations& all, const std::set<AllocPtr>& extended) {
    const auto node = state.node(node_id);
    if (!node) return false;
    auto rest = Amounts::free_on(*node, {});
    Amounts needed;
    for (const auto& record : state.node_allocs(node_id))
        if (extended.contains(record))
            needed.add(*record->alloc);
        else if (holds_resources(*record) && !ends_before(*record, reservation))
            rest.add(*record->alloc, -1);
    for (const auto* other : all)
        for (const auto& placed : other->placements())
            if (placed.node_id() == node_id && runs_at(*other, reservation.start())) rest.add(placed, -1);
    rest.replicas = 1;  // `needed` is already in shares
    return !rest.covers(needed);
}

bool overbooks_quota(const State& state, const model::Job& job, const model::Forecast& reservation,
                     const Reservations& all, const std::set<AllocPtr>& extended) {
    const auto& quota = reservation.quota();
    if (quota.empty() || quota != quota_name_of(state, job.namespace_())) return false;
    QuotaUse others, needed;
    for (const auto& record : allocs_of_quota(state, quota))
        if (extended.contains(record))
            needed.add(QuotaUse(*record->alloc));
        else if (!ends_before(*record, reservation))
            others.add(QuotaUse(*record->alloc));
    for (const auto* other : all)
        if (other->quota() == quota && runs_at(*other, reservation.start())) others.add(reserved_use(*other));
    const auto exceeds = [&](const model::QuotaResources& amounts) {
        return std::ranges::any_of(dimensions_of(state, amounts), [&](const QuotaDimension& one) {
            return one.of(needed) > 0 && one.of(others) + one.of(needed) > one.amount;
        });
    };
    const auto& limit = quota_limit_in(state, quota, job.region());
    return exceeds(limit.region_limit()) || (reservation.needs_guarantee() && exceeds(limit.guaranteed()));
}

}  // namespace

const model::Forecast* reservation_delayed_by(const State& state, const model::Job& updated,
                                              const Reservations& reservations, int64_t now) {
    auto others = reservations;
    std::erase_if(others, [&](const model::Forecast* one) {
        return one->namespace_() == updated.namespace_() && one->job_id() == updated.id();
    });
    std::ranges::stable_sort(others, {}, &model::Forecast::start);
    for (const auto* reservation : others) {
        const auto extended = extended_past(state, updated, *reservation, now);
        if (extended.empty()) continue;
        std::set<std::string> nodes;
        for (const auto& record : extended) nodes.emplace(record->brief.node_id);
        for (const auto& id : nodes)
            if (reserves_node(*reservation, id) && overbooks_node(state, id, *reservation, others, extended))
                return reservation;
        if (overbooks_quota(state, updated, *reservation, others, extended)) return reservation;
    }
    return nullptr;
}

}  // namespace drover::server
