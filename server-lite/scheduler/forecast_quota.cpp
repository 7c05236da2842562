// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/forecast_quota.h"

#include "base/clock.h"
#include "server-lite/scheduler/hardware/node_cache.h"
#include "server-lite/scheduler/place/feasible.h"

namespace drover::server {
namespace {

constexpr int kOverridesMax = 3;
// Each new attempt drains nodes, so a lapse lasts as long as the job has waited, within these bounds.
constexpr int64_t kLapseMinNs = kHour, kLapseMaxNs = 24 * kHour;

QuotaDimensions guarantee_of(const State& state, std::string_view quota, const model::Job& job) {
    return dimensions_of(state, quota_limit_in(state, quota, job.region()).guaranteed());
}

// Lists other jobs' allocations that were placed since `time` on the reserved nodes or, without any, in the
// reserved quota, and that use a resource which their quota guarantees.
std::vector<AllocPtr> later_allocs_with_guarantee(const State& state, const model::Job& job,
                                                  const model::Forecast& reservation, int64_t time) {
    const auto nodes = reserved_nodes(reservation);
    auto out = nodes.empty() ? allocs_of_quota(state, reservation.quota()) : std::vector<AllocPtr>();
    for (const auto id : nodes)
        state.allocs.each_in(Allocs::ByNode, id, [&](const AllocPtr& record) { out.push_back(record); });
    std::erase_if(out, [&](const AllocPtr& record) {
        const auto& alloc = record->brief;
        if (alloc.create_time < time || !takes_quota(*record) ||
            (alloc.ns == job.namespace_() && alloc.job_id == job.id()))
            return true;
        const auto guarantee = guarantee_of(state, quota_name_of(state, alloc.ns), job);
        return std::ranges::none_of(guarantee, [&](const QuotaDimension& dimension) {
            return dimension.of(QuotaUse(*record->alloc)) > 0;
        });
    });
    return out;
}

bool was_overridden(const State& state, const model::Job& job, const model::Forecast& previous,
                    const model::Forecast& forecast) {
    if (previous.outcome() != model::Forecast::FITS ||
        (forecast.start() <= previous.start() && !forecast.estimated()))
        return false;
    const auto outlasts = [&](const AllocRecord& record) {
        const auto end = expected_end(record, forecast.made_at());
        return end.estimated || end.time > previous.start();
    };
    std::set<std::string_view> quotas;
    for (const auto& record : later_allocs_with_guarantee(state, job, previous, previous.made_at()))
        if (outlasts(*record)) quotas.insert(quota_name_of(state, record->brief.ns));
    // Work beyond a guarantee cannot override a reservation. It was ahead in the queue.
    return std::ranges::any_of(quotas, [&](std::string_view quota) {
        QuotaUse use;
        for (const auto& record : allocs_of_quota(state, quota))
            if (outlasts(*record)) use.add(QuotaUse(*record->alloc));
        return std::ranges::all_of(guarantee_of(state, quota, job), [&](const QuotaDimension& dimension) {
            return dimension.of(use) <= dimension.amount;
        });
    });
}

}  // namespace

QuotaOutlook quota_outlook(QuotaHeadroom headroom, const std::vector<QuotaDemand>& demands,
                           std::vector<AllocEnding> endings, int64_t now) {
    QuotaOutlook out;
    out.endings = std::move(endings);
    std::ranges::stable_sort(out.endings, {}, [](const AllocEnding& one) { return one.end.time; });
    out.within_limits_at = kNeverEnds;
    if (const auto lacks = headroom.lacks(demands.front()); !lacks.empty()) out.shortage = lacks.front();
    headroom.vacate_stopping();
    auto next = out.endings.begin();
    for (int64_t time = now; time != kNeverEnds;
         time = next == out.endings.end() ? kNeverEnds : next->end.time) {
        for (; next != out.endings.end() && next->end.time <= time; ++next) headroom.vacate(*next->record);
        for (const auto& demand : demands) {
            if (!headroom.lacks(demand).empty()) continue;
            out.within_limits_at = std::min(out.within_limits_at, time);
            if (!headroom.claim(demand).empty()) out.within_guarantee_at = time;
        }
        if ((headroom.has_guarantee() ? out.within_guarantee_at : out.within_limits_at) != kNeverEnds) break;
    }
    return out;
}

bool fits_beside_guarantees(const State& state, const model::Job& job, const QuotaUse& use) {
    std::map<std::string_view, QuotaDimension> promised;
    state.quotas.each([&](std::string_view, const auto& quota) {
        if (quota->name() == quota_name_of(state, job.namespace_()) ||
            state.namespaces.in(Namespaces::ByQuota, quota->name()).empty())
            return;
        for (const auto& dimension : guarantee_of(state, quota->name(), job))
            if (const auto [sum, fresh] = promised.try_emplace(dimension.name, dimension); !fresh)
                sum->second.amount += std::min(dimension.amount, INT64_MAX - sum->second.amount);
    });
    if (promised.empty()) return true;
    QuotaUse capacity;
    const auto cache = node_cache_of(state);
    for (const auto& entry : cache->entries) {
        if (!node_ready(*entry.node)) continue;
        const auto& resources = entry.node->node_resources();
        capacity.sum.add(entry.available);
        capacity.cores += resources.cpu().total_cpu_cores();
        for (const auto& group : entry.hardware->groups)
            if (const auto& info = *group.info; group.parents == nullptr)
                capacity.devices[{info.vendor(), info.type(), info.name()}] +=
                    info.instances_size() * kDeviceParts;
    }
    return std::ranges::all_of(promised, [&](const auto& one) {
        const QuotaDimension& sum = one.second;
        return sum.of(use) == 0 || sum.amount <= sum.of(capacity) - sum.of(use);
    });
}

void lapse_if_overridden(const State& state, const model::Job& job, const model::QueueContext& queue,
                         model::Forecast& forecast) {
    if (state.quotas.empty()) return;
    const int64_t now = forecast.made_at();
    if (now >= forecast.lapsed_until()) {
        if (!was_overridden(state, job, queue.previous(), forecast)) return;
        forecast.set_overrides(forecast.overrides() + 1);
        // A job that fits beside the guarantees is overridden only while guaranteed work finds no other
        // suitable node. Without its reservation, borrowers could overtake it for ever.
        if (forecast.overrides() < kOverridesMax ||
            fits_beside_guarantees(state, job, reserved_use(forecast)))
            return;
        forecast.clear_overrides();
        forecast.set_lapsed_until(now + std::clamp(now - queue.waiting_since(), kLapseMinNs, kLapseMaxNs));
    }
    if (fits_beside_guarantees(state, job, reserved_use(forecast)))  // since nodes have returned, say
        return forecast.clear_lapsed_until();
    if (later_allocs_with_guarantee(state, job, forecast, queue.waiting_since()).empty()) return;
    forecast.set_outcome(model::Forecast::LAPSED);
    forecast.clear_placements();
    forecast.clear_start();
}

}  // namespace drover::server
