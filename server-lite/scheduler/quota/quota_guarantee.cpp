// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota/quota_guarantee.h"

#include "model/status.h"
#include "server-lite/scheduler/hardware/node_cache.h"

namespace drover::server {
namespace {

// Such an allocation takes quota until its job is evaluated. It must not make its team's other work seem to
// borrow.
bool is_about_to_be_lost(const State& state, const AllocRecord& record) {
    const auto node = state.node(record.brief.node_id);
    return !record.brief.terminal() && node && node->status() == model::kNodeStatusDown;
}

// Returns true if an allocation on the node has preempted the job. One whose victim was garbage-collected
// counts if it could have done so.
bool was_preempted_on(const State& state, const model::Job& job, std::string_view node_id) {
    const auto may_be_of_job = [&](const std::string& id) {
        const auto victim = state.alloc(id);
        return !victim || (victim->brief.job_id == job.id() && victim->brief.ns == job.namespace_());
    };
    return std::ranges::any_of(state.node_allocs(node_id), [&](const AllocPtr& other) {
        return !other->brief.terminal() && other->job->priority() - job.priority() >= kPreemptionDelta &&
               std::ranges::any_of(other->alloc->preempted_allocations(), may_be_of_job);
    });
}

}  // namespace

bool is_covered(const State& state, const model::Job& job, const model::Evaluation& blocked) {
    if (!quota_limit_in(state, quota_name_of(state, job.namespace_()), job.region()).has_guaranteed())
        return false;
    const QuotaHeadroom headroom(state, job);
    const auto nodes = node_cache_of(state);
    for (auto& demand : waiting_demands(state, job, blocked))
        for (const auto& kind : nodes->kinds) {
            demand.node = kind.sample;
            if (!headroom.claim(demand).empty()) return true;
        }
    return false;
}

int64_t next_min_run_time_end(const State& state, const model::Job& job, int64_t covered_since, int64_t now) {
    int64_t next = kNeverEnds;
    state.quotas.each([&](std::string_view name, const auto&) {
        const int64_t length = quota_limit_in(state, name, job.region()).min_run_time();
        if (length == 0 || covered_since + length <= now) return;
        for (const auto& record : allocs_of_quota(state, name))
            if (const int64_t end = std::min(record->brief.create_time, covered_since) + length; end > now)
                next = std::min(next, end);
    });
    return next;
}

Guarantees::Quota* Guarantees::quota_of(const AllocRecord& record) const {
    const auto name = quota_name_of(state_, record.brief.ns);
    const auto& limit = quota_limit_in(state_, name, job_.region());
    if (!limit.has_guaranteed()) return nullptr;
    const auto [found, fresh] = quotas_.try_emplace(name);
    auto& quota = found->second;
    if (!fresh) return &quota;
    quota = {dimensions_of(state_, limit.guaranteed()), use_of_quota(state_, name), {}, {}};
    state_.nodes.each([&](std::string_view id, const NodePtr& node) {
        if (node->status() != model::kNodeStatusDown) return;
        for (const auto& lost : state_.node_allocs(id)) {
            if (!is_about_to_be_lost(state_, *lost) || quota_name_of(state_, lost->brief.ns) != name)
                continue;
            quota.use.add(QuotaUse(*lost->alloc), -1);
            quota.uncounted.emplace_back(lost.get(), -1);
        }
    });
    return &quota;
}

void Guarantees::count(const AllocRecord& record, int by) {
    const bool own = record.brief.ns == job_.namespace_() && record.brief.job_id == job_.id();
    auto* quota =
        own || !takes_quota(record) || is_about_to_be_lost(state_, record) ? nullptr : quota_of(record);
    if (!quota) return;
    quota->use.add(QuotaUse(*record.alloc), by);
    quota->uncounted.emplace_back(&record, by);
    if (by < 0)
        stopped_.insert(&record);
    else
        stopped_.erase(&record);
}

bool Guarantees::is_teammate(const Victim& victim) const {
    return quota_name_of(state_, victim.first().brief.ns) == quota_name_of(state_, job_.namespace_());
}

QuotaUse Guarantees::use_down_to(const Victim& victim, std::span<const VictimPtr> taken) const {
    Quota& quota = *quota_of(victim.first());
    if (!quota.down_to) {
        auto& uses = quota.down_to.emplace();
        for (const auto& record : allocs_of_quota(state_, quota_name_of(state_, victim.first().brief.ns)))
            uses[standing_of(*record)].add(QuotaUse(*record->alloc));
        QuotaUse higher;
        for (auto it = uses.rbegin(); it != uses.rend(); ++it) {
            higher.add(it->second);
            it->second = higher;
        }
    }
    for (const auto& [record, by] : std::exchange(quota.uncounted, {})) {
        const QuotaUse use(*record->alloc);
        const auto end = quota.down_to->upper_bound(standing_of(*record));
        for (auto it = quota.down_to->begin(); it != end; ++it) it->second.add(use, by);
    }
    // A victim that is already stopping may have a standing that nothing else has.
    const auto found = quota.down_to->lower_bound(victim.standing);
    QuotaUse use = found == quota.down_to->end() ? QuotaUse() : found->second;
    for (const auto& other : taken)
        if (other->standing >= victim.standing && quota_of(other->first()) == &quota) use.add(other->use, -1);
    return use;
}

// Subtracts the victim's equals that were placed after it, while the job was waiting.
void Guarantees::subtract_later_work(const Victim& victim, std::span<const VictimPtr> taken,
                                     QuotaUse& use) const {
    auto& recent = quota_of(victim.first())->recent;
    if (!recent) {
        recent = allocs_of_quota(state_, quota_name_of(state_, victim.first().brief.ns));
        std::erase_if(*recent, [&](const AllocPtr& one) { return one->brief.create_time <= covered_since_; });
    }
    for (const auto& record : *recent) {
        const auto includes_it = [&](const VictimPtr& one) {
            return std::ranges::count(one->allocs, record) > 0;
        };
        const bool is_counted = !stopped_.contains(record.get()) && !is_about_to_be_lost(state_, *record) &&
                                std::ranges::none_of(taken, includes_it);
        if (is_counted && record->brief.create_index > victim.first().brief.create_index &&
            standing_of(*record) == victim.standing && std::ranges::count(victim.allocs, record) == 0)
            use.add(QuotaUse(*record->alloc), -1);
    }
}

bool Guarantees::covers(const Victim& victim, std::span<const VictimPtr> taken) const {
    const auto* quota = quota_of(victim.first());
    if (!quota) return false;
    bool uses_guarantee = false;
    std::optional<QuotaUse> preceding;
    for (const auto& dimension : quota->guaranteed) {
        if (dimension.of(victim.use) == 0) continue;
        uses_guarantee = true;
        if (dimension.of(quota->use) <= dimension.amount) continue;  // the quota borrows none of it
        if (!preceding) {
            preceding = use_down_to(victim, taken);
            if (covered_since_ != 0 && victim.standing.kind != WorkKind::Requeueable)
                subtract_later_work(victim, taken, *preceding);
        }
        if (dimension.of(*preceding) > dimension.amount) return false;
    }
    return uses_guarantee;
}

bool Guarantees::protects(const Victim& victim, std::span<const VictimPtr> taken) const {
    if (is_teammate(victim) || !covers(victim, taken)) return false;
    // A system job that passed its own eviction on could start a cycle: the covered work would reclaim from
    // the evictor, which would preempt the system job again.
    return job_.type() != model::kJobTypeSystem ||
           std::ranges::any_of(victim.allocs, [&](const AllocPtr& one) {
               return was_preempted_on(state_, job_, one->brief.node_id);
           });
}

bool Guarantees::yields(const Victim& victim, const Claim& claim, std::span<const VictimPtr> taken) const {
    if (claim.empty() || victim.standing.kind == WorkKind::System) return false;
    if (is_teammate(victim)) return yields_to_own_service(victim, claim, taken);
    const auto holds = [&](const ClaimedResource& one) { return one.dimension.of(victim.use) > 0; };
    // An isolated team must not be able to block a guaranteed GPU by taking its node's memory or ports.
    const bool is_in_the_way = std::ranges::any_of(claim, holds) ||
                               isolation_of(state_, victim.first().brief.ns) != Isolation::Privileged;
    return is_in_the_way && !covers(victim, taken);
}

bool Guarantees::yields_to_own_service(const Victim& victim, const Claim& claim,
                                       std::span<const VictimPtr> taken) const {
    // A team's service must not cost it work, nor overrule its priorities.
    const bool may_displace = job_.type() == model::kJobTypeService &&
                              victim.standing.kind == WorkKind::Requeueable &&
                              victim.standing.priority <= job_.priority();
    if (!may_displace) return false;
    if (!covers(victim, taken)) return true;
    // The replica takes its part of the guarantee from the work with the lowest standing.
    const QuotaUse &all = quota_of(victim.first())->use, preceding = use_down_to(victim, taken);
    return std::ranges::any_of(claim, [&](const ClaimedResource& one) {
        const int64_t given_up_by_others = one.dimension.of(all) - one.dimension.of(preceding);
        return one.dimension.of(victim.use) > 0 && given_up_by_others < one.excess;
    });
}

int64_t Guarantees::min_run_time_end(const Victim& victim) const {
    const auto& alloc = victim.first().brief;
    const int64_t length =
        quota_limit_in(state_, quota_name_of(state_, alloc.ns), job_.region()).min_run_time();
    if (length == 0) return 0;
    return (covered_since_ == 0 ? alloc.create_time : std::min(alloc.create_time, covered_since_)) + length;
}

}  // namespace drover::server
