// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/ranker.h"

#include "model/shortages.h"

namespace drover::server {
namespace {

constexpr size_t kScoresKept = 5;
// Above this many filter reasons, distinct_property reasons are merged by property. One reason per value
// would make the plan's size quadratic in the job's count.
constexpr size_t kReasonsMax = 16;

}  // namespace

bool scores_idle_nodes_alike(const GroupView& group) {
    return group.volumes.empty() && group.static_ports.empty() && group.properties.empty() &&
           group.affinities.empty() && group.cores == 0;
}

bool is_idle(const CandidateNode& node) {
    const auto& usage = *node.usage;
    const bool unused = usage.allocs <= 0 && usage.devices.empty() && usage.used == model::Comparable();
    const bool unrestricted = !node.closed && !node.conditions && !node.disk_pressure && !node.drain_ahead;
    return unused && unrestricted && node.job_groups.empty();
}

void MisfitCounts::count(const model::Node& node, const Misfit& misfit, int by) {
    if (!misfit) return;
    const bool filtered = misfit.is_filter();
    const auto add = [by](Counts& counts, const std::string& key) {
        const auto entry = counts.try_emplace(key).first;
        entry->second += by;
        if (entry->second == 0) counts.erase(entry);
    };
    (filtered ? filtered_ : exhausted_) += by;
    add(filtered ? filters_ : dimensions_, misfit.label);
    if (misfit.kind == Misfit::Kind::DistinctProperty)
        add(folded_filters_, model::without_property_value(misfit.label));
    else if (filtered)
        add(folded_filters_, misfit.label);
    if (!node.node_class().empty()) add(filtered ? filtered_classes_ : exhausted_classes_, node.node_class());
}

void MisfitCounts::put(model::AllocationMetric& metric) const {
    const auto& filters = filters_.size() > kReasonsMax ? folded_filters_ : filters_;
    metric.set_nodes_filtered(filtered_);
    metric.set_nodes_exhausted(exhausted_);
    metric.mutable_constraint_filtered()->insert(filters.begin(), filters.end());
    metric.mutable_dimension_exhausted()->insert(dimensions_.begin(), dimensions_.end());
    metric.mutable_class_filtered()->insert(filtered_classes_.begin(), filtered_classes_.end());
    metric.mutable_class_exhausted()->insert(exhausted_classes_.begin(), exhausted_classes_.end());
}

void Ranker::rank(GroupView& group) {
    // Volumes that depend on the allocation's name make a different set of nodes fit each time.
    if (!ranking_ || ranking_->group != &group || group.volumes.by_name()) rank_all(group);
    for (const size_t at : std::exchange(ranking_->stale, {}))
        if (!score(at).misfit.is_infeasible()) store(at, scorer_.score(group, nodes_[at], *nodes_[at].usage));
}

void Ranker::rank_all(GroupView& group) {
    ranking_ = std::make_unique<Ranking>(group, nodes_.size());
    auto& ranking = *ranking_;
    std::map<std::vector<int>, size_t> spread_classes;
    std::vector<int> values(group.spreads.size());
    const bool by_kind = group.feasibility.same_for_a_kind();
    // Choosing GPUs is slow, so idle GPU nodes with the same devices and capacity share one score.
    const bool idle_alike = by_kind && scores_idle_nodes_alike(group);
    std::map<std::tuple<size_t, int64_t, int64_t, int64_t>, NodeScore> idle_scores;
    const auto score_of = [&](const CandidateNode& node) {
        if (!node.has_gpus || !idle_alike || !is_idle(node)) return scorer_.score(group, node, *node.usage);
        const auto& has = node.available;
        const auto [known, fresh] = idle_scores.try_emplace(
            std::tuple(node.hardware->layout_hash, has.cpu, has.memory_mb, has.disk_mb));
        if (fresh) known->second = scorer_.score(group, node, *node.usage);
        return known->second;
    };
    // Caches why nodes are infeasible, with one entry per class of equivalent nodes (NodeCache::Kind).
    std::vector<std::optional<std::string>> reasons;
    for (size_t at = 0; at < nodes_.size(); ++at) {
        const auto& node = *nodes_[at].node;
        const size_t kind = by_kind ? nodes_[at].kind : 0;
        if (kind >= reasons.size()) reasons.resize(kind + 1);
        auto& reason = reasons[kind];
        if (!by_kind || !reason) reason = group.feasibility.reason(node);
        if (!reason->empty()) {
            reject(at, {Misfit::Kind::Infeasible, *reason});
            continue;
        }
        if (!outside_domain_.empty() && !in_domain_[at]) {
            reject(at, {Misfit::Kind::Infeasible, outside_domain_});
            continue;
        }
        for (size_t i = 0; i < values.size(); ++i) values[i] = group.spreads[i].value_of(node);
        const auto [spread_class, fresh] = spread_classes.try_emplace(values, spread_classes.size());
        if (fresh) ranking.spread_values.push_back(values);
        ranking.entries[at].spread_class = spread_class->second;
        for (size_t i = 0; i < group.properties.size(); ++i)
            if (auto value = resolve_target(group.properties[i].target, node))
                ranking.sharing[i][*value].push_back(at);
        store(at, score_of(nodes_[at]));
    }
}

void Ranker::store(size_t at, NodeScore score) {
    auto& entry = ranking_->entries[at];
    ranking_->misfits.count(*nodes_[at].node, entry.score.misfit, -1);
    ranking_->misfits.count(*nodes_[at].node, score.misfit, 1);
    const bool has_extra_part = score.anti_affinity != 0 && !score.packs_devices;
    if (score.misfit)
        ranking_->order.remove(at);
    else
        ranking_->order.put(at, 2 * entry.spread_class + has_extra_part, score.sum);
    entry.score = std::move(score);
    entry.revision = ++revisions_;
}

std::vector<RankedNode> Ranker::best(const PlaceRequest& request) const {
    const auto& order = ranking_->order;
    const auto beats = [](const RankedNode& a, const RankedNode& b) {
        return a.total > b.total || (a.total == b.total && a.at < b.at);
    };
    std::vector<RankedNode> out;
    out.reserve(kScoresKept + 1);
    const auto offer = [&](const RankedNode& one) {
        if (out.size() == kScoresKept && !beats(one, out.back())) return false;
        out.insert(std::upper_bound(out.begin(), out.end(), one, beats), one);
        if (out.size() > kScoresKept) out.pop_back();
        return true;
    };
    for (size_t bucket = 0; bucket < order.buckets(); ++bucket) {
        if (order.empty(bucket)) continue;
        const double spread = scorer_.spread_boost(*ranking_->group, ranking_->spread_values[bucket / 2]);
        order.walk(bucket, [&](size_t at, double) {
            const bool penalty = request.penalty_nodes.contains(nodes_[at].id());
            // The heap order ignores the reschedule penalty, so a penalized node's children may outrank it
            // and must still be visited.
            return offer({score(at).total(penalty, spread), at}) || penalty;
        });
    }
    return out;
}

double Ranker::spread_boost(size_t at) const {
    return scorer_.spread_boost(*ranking_->group,
                                ranking_->spread_values[ranking_->entries[at].spread_class]);
}

void Ranker::invalidate(size_t at) {
    if (ranking_ && at < nodes_.size()) ranking_->stale.push_back(at);
}

void Ranker::invalidate(const GroupView& group, const PropertyValue& shared) {
    if (!ranking_ || ranking_->group != &group) return;
    const auto& sharing = ranking_->sharing[shared.property][shared.value];
    ranking_->stale.insert(ranking_->stale.end(), sharing.begin(), sharing.end());
}

void Ranker::confine(const std::vector<size_t>& members, std::string reason) {
    if (reason.empty() && outside_domain_.empty()) return;
    outside_domain_ = std::move(reason);
    in_domain_.assign(nodes_.size(), false);
    for (const size_t at : members) in_domain_[at] = true;
    invalidate_all();
}

}  // namespace drover::server
