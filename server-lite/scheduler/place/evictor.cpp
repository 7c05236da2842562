// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/evictor.h"

#include "model/status.h"
#include "server-lite/scheduler/place/assign.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {

std::vector<AllocPtr> allocs_of_victims(const std::vector<VictimPtr>& victims) {
    std::vector<AllocPtr> out;
    for (const auto& victim : victims) out.insert(out.end(), victim->allocs.begin(), victim->allocs.end());
    return out;
}

NodeUsage usage_without(NodeUsage usage, const std::vector<VictimPtr>& victims, std::string_view node_id) {
    for (const auto& victim : victims)
        for (const auto& record : victim->on(node_id)) subtract_usage(usage, *record->alloc);
    return usage;
}

}  // namespace

Evictor::Evictor(const State& state, const model::Job& job, const CandidateNodes& nodes,
                 const NodeScorer& scorer, const PlacementQuota& quota, Seeded& seeded, int64_t now)
    : state_(state),
      job_(job),
      nodes_(nodes),
      scorer_(scorer),
      quota_(quota),
      seeded_(seeded),
      now_(now),
      preempts_(may_preempt(state.config(), job.type())) {}

bool Evictor::may_reclaim(const Victim& victim, const Claim& claim, std::span<const VictimPtr> taken) const {
    if (!guarantees_.yields(victim, claim, taken)) return false;
    const int64_t from = guarantees_.min_run_time_end(victim);
    if (from > now_ && (next_reclaim_time_ == 0 || from < next_reclaim_time_)) next_reclaim_time_ = from;
    return from <= now_;
}

bool Evictor::may_evict(const Victim& victim, const Claim& claim, std::span<const VictimPtr> taken) const {
    // An allocation that is already stopping loses nothing, so a claim may count on its capacity too.
    if (!claim.empty() && (victim.first().brief.server_terminal || may_reclaim(victim, claim, taken)))
        return true;
    return preempts_ && is_preemptible(victim.first(), job_) && !guarantees_.protects(victim, taken);
}

VictimRank Evictor::victim_rank(const Victim& victim, const Claim& claim) const {
    const int64_t priority = victim_priority(victim.first());
    if (priority == 0) return {.ground = VictimRank::Stopping};
    if (!may_reclaim(victim, claim, {})) return {.ground = VictimRank::LowerPriority, .priority = priority};
    VictimRank rank{guarantees_.is_teammate(victim) ? VictimRank::DisplacedByOwnService : VictimRank::Borrows,
                    victim.standing.kind, priority};
    for (const auto& record : victim.allocs) rank.milligpus += record->rate.milligpus;
    return rank;
}

std::vector<VictimPtr> Evictor::candidates_on(const CandidateNode& node, const Claim& claim) const {
    std::vector<VictimPtr> out;
    const bool reclaims = !claim.empty();
    // Priority alone frees nothing on a reserved node: the capacity belongs to a job ahead in the queue.
    if (!reclaims && (!preempts_ || node.reserved())) return out;
    const auto& vacated = nodes_.vacated();
    state_.allocs.each_in(Allocs::ByNode, node.id(), [&](const AllocPtr& record) {
        const bool own = record->brief.job_id == job_.id() && record->brief.ns == job_.namespace_();
        if (own || !holds_resources(*record)) return;
        if (!reclaims && !is_preemptible(*record, job_)) return;
        if (evicted_.contains(record->alloc->id())) return;
        // What an allocation frees before a reservation begins may belong to that reservation.
        if (node.reserved() && expected_end(*record, now_).time <= node.reserved_from) return;
        auto victim = victims_.of(record);
        // A forecast must not free a gang member's capacity a second time.
        const auto is_vacated = [&](const AllocPtr& one) { return vacated.contains(one->alloc->id()); };
        if (!vacated.empty() && std::ranges::any_of(victim->allocs, is_vacated)) return;
        if (std::ranges::find(out, victim) == out.end() && may_evict(*victim, claim, {}))
            out.push_back(std::move(victim));
    });
    // Among equal borrowers, the newest loses the least work.
    if (reclaims)
        std::ranges::stable_sort(out, std::greater(),
                                 [](const auto& one) { return one->first().brief.create_index; });
    return out;
}

std::vector<AllocPtr> Evictor::preemptible_on(const CandidateNode& node) const {
    std::vector<AllocPtr> out;
    state_.allocs.each_in(Allocs::ByNode, node.id(), [&](const AllocPtr& record) {
        if (is_preemptible(*record, job_) && !evicted_.contains(record->alloc->id()) &&
            !guarantees_.protects(*victims_.of(record)))
            out.push_back(record);
    });
    return out;
}

Evictor::Eviction Evictor::find_eviction(const PlaceRequest& request, const GroupView& group,
                                         const CandidateNode& node) const {
    Eviction out;
    const auto claim = quota_.claim(request, *node.node);
    if (node.disk_pressure && claim.empty()) return out;  // only a guarantee reclaims a full disk
    PreemptionInput input;
    input.candidates = candidates_on(node, claim);
    if (input.candidates.empty()) return out;
    input.node_id = node.id();
    input.usage = *node.usage;
    input.missing = node.usage->used;
    input.missing.add(group.need);
    input.missing.subtract(node.available);
    input.preempted = [this](const AllocRecord& record) {
        const auto found = evicted_per_group_.find({record.alloc->job_id(), record.alloc->task_group()});
        return found == evicted_per_group_.end() ? 0 : found->second;
    };
    input.fits = [&](const NodeUsage& usage) { return !check_fit(group, node, usage).misfit; };
    input.allowed = [&](const Victim& victim, std::span<const VictimPtr> taken) {
        return may_evict(victim, claim, taken);
    };
    input.rank = [&](const Victim& victim) { return victim_rank(victim, claim); };
    out.victims = choose_victims(input);
    for (const auto& victim : out.victims) {
        const VictimRank rank = input.rank(*victim);
        const int64_t milligpus = out.rank.milligpus + rank.milligpus;
        out.rank = std::max(out.rank, rank);
        out.rank.milligpus = milligpus;
        out.elsewhere += victim->allocs.size() - victim->on(input.node_id).size();
        out.allocs += victim->allocs.size();
        if (!claim.empty()) out.age = std::max(out.age, state_.index - victim->first().brief.create_index);
    }
    out.score = scorer_.score(group, node, usage_without(*node.usage, out.victims, input.node_id));
    return out;
}

std::optional<PlaceOption> Evictor::evict_on(const PlaceRequest& request, GroupView& group,
                                             const CandidateNode& node, model::AllocationMetric& metric) {
    auto found = find_eviction(request, group, node);
    if (found.victims.empty()) return std::nullopt;
    std::optional<PlaceOption> option;
    assign_resources(group, node, usage_without(*node.usage, found.victims, node.id()), seeded_, option);
    if (!option) return std::nullopt;
    // The assigned devices and cores can count for more than was estimated, and so exceed the guarantee.
    if (quota_.headroom().has_guarantee()) {
        const auto claim = quota_.claim(request, *option);
        for (const auto& victim : found.victims) {
            if (!may_evict(*victim, claim, {})) return std::nullopt;
            option->reclaims |= may_reclaim(*victim, claim, {});
        }
    }
    option->victims = allocs_of_victims(found.victims);
    const double harm = preemption_score(option->victims);
    found.score.add(harm);
    scorer_.put(request, group, node, found.score, metric);
    add_score_part(metric, ScorePart::Preemption, harm);
    return option;
}

std::optional<PlaceOption> Evictor::evict_cheapest(const PlaceRequest& request, GroupView& group,
                                                   const Ranker& ranker, model::AllocationMetric& metric) {
    cache_.resize(nodes_.size());
    for (;;) {
        std::optional<std::tuple<VictimRank, size_t, size_t, uint64_t, double, size_t>> least;
        for (size_t at = 0; at < nodes_.size(); ++at) {
            auto& eviction = cache_[at];
            if (eviction.revision != ranker.revision(at)) {
                eviction = ranker.score(at).misfit.is_filter() ? Eviction()
                                                               : find_eviction(request, group, nodes_[at]);
                eviction.revision = ranker.revision(at);
            }
            if (eviction.victims.empty()) continue;
            const double score = eviction.score.total(request.penalty_nodes.contains(nodes_[at].id()),
                                                      ranker.spread_boost(at));
            const std::tuple cost(eviction.rank, eviction.elsewhere, eviction.allocs, eviction.age, -score,
                                  at);
            if (!least || cost < *least) least = cost;
        }
        if (!least) return std::nullopt;
        const size_t at = std::get<5>(*least);
        if (auto option = evict_on(request, group, nodes_[at], metric)) return option;
        cache_[at].victims.clear();
    }
}

std::vector<AllocPtr> Evictor::evict_for_quota(QuotaHeadroom headroom, const QuotaDemand& needed,
                                               const std::vector<AllocPtr>& chosen) {
    if (model::runs_on_every_node(job_.type()) || headroom.never_fits(needed)) return {};
    const Claim claim = job_.type() == model::kJobTypeService ? headroom.claim(needed) : Claim();
    if (!preempts_ && claim.empty()) return {};
    if (!quota_candidates_) quota_candidates_ = victims_.in_quota(headroom.name(), job_);
    std::vector<VictimPtr> taken;
    bool enough = false;
    for (const auto& victim : *quota_candidates_) {
        if (evicted_.contains(victim->first().alloc->id()) ||
            std::ranges::count(chosen, victim->allocs.front()) > 0)
            continue;
        if (needs_claim(victim->first()) && !may_reclaim(*victim, claim, taken)) continue;
        for (const auto& record : victim->allocs) headroom.release(*record);
        taken.push_back(victim);
        enough = headroom.lacks(needed).empty();
        if (enough) break;
    }
    if (!enough) return {};
    for (auto victim = taken.end(); victim != taken.begin();) {  // spare those that turned out unnecessary
        --victim;
        auto spared = headroom;
        for (const auto& record : (*victim)->allocs) spared.restore(*record);
        if (!spared.lacks(needed).empty()) continue;
        headroom = std::move(spared);
        victim = taken.erase(victim);
    }
    return allocs_of_victims(taken);
}

void Evictor::count_evicted(const model::Allocation& of_another_job, int by) {
    evicted_per_group_[{of_another_job.job_id(), of_another_job.task_group()}] -= by;
    if (by < 0)
        evicted_.insert(of_another_job.id());
    else
        evicted_.erase(of_another_job.id());
}

}  // namespace drover::server
