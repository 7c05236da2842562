// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota/quota_guarantee.h"

#include "model/status.h"
#include "server-lite/scheduler/hardware/node_cache.h"
#include "server-lite/scheduler/quota/quota_headroom.h"

namespace drover::server {

bool may_reclaim(const State& state, const model::Job& job) {
    if (!quota_limit_in(state, quota_name_of(state, job.namespace_()), job.region()).has_guaranteed())
        return false;
    const QuotaHeadroom headroom(state, job);
    const auto nodes = node_cache_of(state);
    for (auto& demand : startable_demands(state, job))
        for (const auto& kind : nodes->kinds) {
            demand.node = kind.sample;
            if (!headroom.claim(demand).empty()) return true;
        }
    return false;
}

Guarantees::Quota* Guarantees::quota_of(const AllocRecord& record) const {
    const auto name = quota_name_of(state_, record.brief.ns);
    const auto& limit = quota_limit_in(state_, name, job_.region());
    if (!limit.has_guaranteed()) return nullptr;
    const auto [found, fresh] = quotas_.try_emplace(name);
    if (fresh) found->second = {dimensions_of(state_, limit.guaranteed()), use_of_quota(state_, name)};
    return &found->second;
}

void Guarantees::count(const AllocRecord& record, int by) {
    if (record.brief.ns == job_.namespace_() || !takes_quota(record)) return;
    if (auto* quota = quota_of(record)) quota->use.add(QuotaUse(*record.alloc), by);
}

bool Guarantees::shares_quota(const Victim& victim) const {
    return quota_name_of(state_, victim.first().brief.ns) == quota_name_of(state_, job_.namespace_());
}

bool Guarantees::within_guarantee(const Victim& victim, std::span<const VictimPtr> taken) const {
    const auto* quota = quota_of(victim.first());
    if (!quota) return false;
    QuotaUse use = quota->use;
    for (const auto& other : taken)
        if (quota_of(other->first()) == quota) use.add(other->use, -1);
    bool guaranteed = false;
    for (const auto& dimension : quota->guaranteed) {
        if (dimension.of(victim.use) == 0) continue;
        if (dimension.of(use) > dimension.amount) return false;
        guaranteed = true;
    }
    return guaranteed;
}

bool Guarantees::protects(const Victim& victim, std::span<const VictimPtr> taken) const {
    return job_.type() != model::kJobTypeSystem && !shares_quota(victim) && within_guarantee(victim, taken);
}

bool Guarantees::borrows(const Victim& victim, const QuotaDimensions& claimed,
                         std::span<const VictimPtr> taken) const {
    const auto holds = [&](const QuotaDimension& dimension) { return dimension.of(victim.use) > 0; };
    // An isolated team must not be able to block a guaranteed GPU by taking its node's memory or ports.
    const bool is_in_the_way =
        std::ranges::any_of(claimed, holds) ||
        (!claimed.empty() && isolation_of(state_, victim.first().brief.ns) != Isolation::Privileged);
    return is_in_the_way && victim.first().job->type() != model::kJobTypeSystem && !shares_quota(victim) &&
           !within_guarantee(victim, taken);
}

}  // namespace drover::server
