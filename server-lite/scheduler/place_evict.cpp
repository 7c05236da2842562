// SPDX-License-Identifier: Apache-2.0
// Placer: preempts allocations to free capacity on a node, or to stay within the job's quota.
#include "model/status.h"
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {

// Added to a victim's priority, so that a job within its guarantee preempts borrowers first.
constexpr int64_t kNotBorrowedRank = int64_t{1} << 32;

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

QuotaDemand Placer::demand(const PlaceRequest& request, const PlaceOption* option) const {
    QuotaDemand out{state_, job_, request.rest_of_gang};
    out.replaces = request.replaces;
    if (option)
        out.placed = QuotaUse(option->resources, option->node->id());
    else
        ++out.unplaced[request.group];
    return out;
}

QuotaDimensions Placer::claim_on(const PlaceRequest& request, const Column& column) const {
    if (!quota_.has_guarantee()) return {};
    auto needed = demand(request);
    needed.node = column.node.get();
    return quota_.claim(needed);
}

bool Placer::may_evict(const Victim& victim, const QuotaDimensions& claim,
                       std::span<const VictimPtr> taken) const {
    if (!claim.empty() && (victim.first().brief.server_terminal || guarantees_.borrows(victim, claim, taken)))
        return true;
    return preempts_ && is_preemptible(victim.first(), job_) && !guarantees_.protects(victim, taken);
}

std::vector<AllocPtr> Placer::preemptible(const Column& column) const {
    std::vector<AllocPtr> out;
    state_.allocs.each_in(Allocs::ByNode, column.node->id(), [&](const AllocPtr& record) {
        if (is_preemptible(*record, job_) && !preempted_.contains(record->alloc->id()) &&
            !guarantees_.protects(*victims_.of(record)))
            out.push_back(record);
    });
    return out;
}

std::vector<VictimPtr> Placer::victims_on(const Column& column, const QuotaDimensions& claim) const {
    std::vector<VictimPtr> out;
    if (!preempts_ && claim.empty()) return out;
    if (column.reserved() && claim.empty()) return out;
    state_.allocs.each_in(Allocs::ByNode, column.node->id(), [&](const AllocPtr& record) {
        const bool own = record->brief.job_id == job_.id() && record->brief.ns == job_.namespace_();
        if (own || !holds_resources(*record) || (claim.empty() && !is_preemptible(*record, job_)) ||
            preempted_.contains(record->alloc->id()))
            return;
        // What an allocation frees before a reservation begins may belong to that reservation.
        if (column.reserved() && expected_end(*record, now_).time <= column.reserved_from) return;
        auto victim = victims_.of(record);
        // A forecast must not free a gang member's capacity a second time.
        const auto vacated = [this](const AllocPtr& one) { return vacated_.contains(one->alloc->id()); };
        if (!vacated_.empty() && std::ranges::any_of(victim->allocs, vacated)) return;
        if (std::ranges::find(out, victim) == out.end() && may_evict(*victim, claim, {}))
            out.push_back(std::move(victim));
    });
    // Among equal borrowers, the newest loses the least work.
    if (!claim.empty())
        std::ranges::stable_sort(out, std::greater(),
                                 [](const auto& one) { return one->first().brief.create_index; });
    return out;
}

Placer::Eviction Placer::eviction(const PlaceRequest& request, const GroupView& v, const Column& column) {
    Eviction out;
    out.known = true;
    const auto claim = claim_on(request, column);
    if (column.disk_pressure && claim.empty()) return out;  // only a guarantee reclaims a full disk
    PreemptionInput input;
    input.candidates = victims_on(column, claim);
    if (input.candidates.empty()) return out;
    input.node_id = column.node->id();
    input.usage = *column.usage;
    input.missing = column.usage->used;
    input.missing.add(v.need);
    input.missing.subtract(column.available);
    input.preempted = [this](const AllocRecord& record) {
        const auto found = preempted_of_.find({record.alloc->job_id(), record.alloc->task_group()});
        return found == preempted_of_.end() ? 0 : found->second;
    };
    input.fits = [&](const NodeUsage& usage) { return room(v, column, usage).exhausted.empty(); };
    input.allowed = [&](const Victim& victim, std::span<const VictimPtr> taken) {
        return may_evict(victim, claim, taken);
    };
    input.rank = [&](const Victim& victim) {
        const int64_t priority = victim_priority(victim.first());
        return claim.empty() || priority == 0 || guarantees_.borrows(victim, claim)
                   ? priority
                   : priority + kNotBorrowedRank;
    };
    out.victims = choose_victims(input);
    for (const auto& victim : out.victims) {
        out.rank = std::max(out.rank, input.rank(*victim));
        out.elsewhere += victim->allocs.size() - victim->on(input.node_id).size();
        out.allocs += victim->allocs.size();
        if (!claim.empty()) out.age = std::max(out.age, state_.index - victim->first().brief.create_index);
    }
    out.scored = score(v, column, usage_without(*column.usage, out.victims, input.node_id));
    return out;
}

std::optional<PlaceOption> Placer::evict(const PlaceRequest& request, const Column& column,
                                         model::AllocationMetric& metric) {
    GroupView& v = view(*request.group);
    auto found = eviction(request, v, column);
    if (found.victims.empty()) return std::nullopt;
    std::optional<PlaceOption> option;
    if (!take(v, column, usage_without(*column.usage, found.victims, column.node->id()), option).empty())
        return std::nullopt;
    if (quota_.has_guarantee()) {  // the assigned devices and cores can count for more than was estimated
        const auto claim = quota_.claim(demand(request, &*option));
        for (const auto& victim : found.victims) {
            if (!may_evict(*victim, claim, {})) return std::nullopt;
            option->reclaims |= guarantees_.borrows(*victim, claim);
        }
    }
    option->victims = allocs_of_victims(found.victims);
    const double harm = preemption_score(option->victims);
    found.scored.sum += harm;
    ++found.scored.parts;
    note_score(request, v, column, found.scored, metric);
    add_score_part(metric, ScorePart::Preemption, harm);
    return option;
}

// Selects the node on which preemption costs the least (see Eviction), and among those the best score.
std::optional<PlaceOption> Placer::evict_somewhere(const PlaceRequest& request,
                                                   model::AllocationMetric& metric) {
    auto& r = *ranking_;
    r.evictions.resize(nodes_.size());
    for (;;) {
        std::optional<std::tuple<int64_t, size_t, size_t, uint64_t, double, size_t>> least;
        for (size_t at = 0; at < nodes_.size(); ++at) {
            auto& known = r.evictions[at];
            if (!known.known && r.scored[at].feasible && !is_filter(r.scored[at].lacks))
                known = eviction(request, *r.view, columns_[at]);
            if (known.victims.empty()) continue;
            const double score = final_score(known.scored.sum, known.scored.parts,
                                             request.penalty_nodes.contains(nodes_[at]->id()),
                                             spread_boost(*r.view, r.values[r.kind[at]]));
            const std::tuple harm(known.rank, known.elsewhere, known.allocs, known.age, -score, at);
            if (!least || harm < *least) least = harm;
        }
        if (!least) return std::nullopt;
        const size_t at = std::get<5>(*least);
        if (auto option = evict(request, columns_[at], metric)) return option;
        r.evictions[at].victims.clear();
    }
}

// Chooses lower-priority allocations of the job's own quota, on any node, so that `needed` fits within
// `headroom`. Returns none if all of them are not enough.
std::vector<AllocPtr> Placer::quota_victims(QuotaHeadroom headroom, const QuotaDemand& needed,
                                            const std::vector<AllocPtr>& chosen) {
    if (!preempts_ || model::runs_on_every_node(job_.type()) || headroom.never_fits(needed)) return {};
    if (!quota_candidates_) quota_candidates_ = victims_.in_quota(quota_.name(), job_);
    std::vector<VictimPtr> taken;
    bool enough = false;
    for (const auto& victim : *quota_candidates_) {
        if (preempted_.contains(victim->first().alloc->id()) ||
            std::ranges::count(chosen, victim->allocs.front()) > 0)
            continue;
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

std::vector<std::string> Placer::fit_quota(const PlaceRequest& request, std::optional<PlaceOption>& option,
                                           model::AllocationMetric& metric) {
    if (quota_.name().empty()) return {};
    const auto needed = demand(request, option ? &*option : nullptr);
    auto lacks = quota_.lacks(needed);
    if (lacks.empty()) return {};
    if (!option)
        return quota_.never_fits(needed) && request.only_node.empty() ? lacks : std::vector<std::string>();
    auto headroom = quota_;
    for (const auto& record : option->victims) headroom.release(*record);
    if (headroom.lacks(needed).empty()) return {};
    const auto displaced = quota_victims(std::move(headroom), needed, option->victims);
    if (displaced.empty()) return lacks;
    if (!option->victims.empty()) {  // the displaced allocations may free enough capacity to spare these
        for (const auto& record : displaced) stopped(*record);
        model::AllocationMetric again;
        if (auto other = select_node(request, again);
            other && other->victims.empty() && quota_.lacks(demand(request, &*other)).empty()) {
            option = std::move(other);
            metric = std::move(again);
        }
        for (const auto& record : displaced) restored(*record);
    }
    option->victims.insert(option->victims.end(), displaced.begin(), displaced.end());
    return {};
}

}  // namespace drover::server
