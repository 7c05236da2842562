// SPDX-License-Identifier: Apache-2.0
// Placer: ranks all nodes for one group, and updates the ranking as the plan grows.
#include "server-lite/scheduler/place_inside.h"

namespace drover::server {
namespace {

constexpr size_t kScoresKept = 5;
// Above this many filter reasons, distinct_property reasons are merged by property. One reason per value
// would make the plan's size quadratic in the job's count.
constexpr size_t kReasonsMax = 16;

}  // namespace

void Unfit::count(const model::Node& node, bool filtered, const std::string& why, int by) {
    const auto add = [by](Counts& counts, const std::string& key) {
        const auto entry = counts.try_emplace(key).first;
        if ((entry->second += by) == 0) counts.erase(entry);
    };
    (filtered ? filtered_ : exhausted_) += by;
    add(filtered ? filters_ : dimensions_, why);
    if (filtered)
        add(folded_filters_, why.starts_with("distinct_property") ? why.substr(0, why.find('=')) : why);
    if (!node.node_class().empty()) add(filtered ? filtered_classes_ : exhausted_classes_, node.node_class());
}

void Unfit::put(model::AllocationMetric& metric) const {
    const auto& filters = filters_.size() > kReasonsMax ? folded_filters_ : filters_;
    metric.set_nodes_filtered(filtered_);
    metric.set_nodes_exhausted(exhausted_);
    metric.mutable_constraint_filtered()->insert(filters.begin(), filters.end());
    metric.mutable_dimension_exhausted()->insert(dimensions_.begin(), dimensions_.end());
    metric.mutable_class_filtered()->insert(filtered_classes_.begin(), filtered_classes_.end());
    metric.mutable_class_exhausted()->insert(exhausted_classes_.begin(), exhausted_classes_.end());
}

Placer::Ranking& Placer::ranking(GroupView& v) {
    if (!ranking_ || ranking_->view != &v || v.volumes.by_name()) rank_all(v);
    for (const size_t at : std::exchange(ranking_->stale, {}))
        if (ranking_->scored[at].feasible) rank(at, score(v, columns_[at], *columns_[at].usage));
    return *ranking_;
}

void Placer::rank_all(GroupView& v) {
    ranking_ = std::make_unique<Ranking>(v, nodes_.size());
    auto& r = *ranking_;
    r.sharing.resize(v.properties.size());
    std::map<std::vector<int>, size_t> kinds;
    std::vector<int> values(v.spreads.size());
    const bool by_kind = v.feasibility.same_for_a_kind();
    // Idle GPU nodes with the same devices and capacity have the same score, unless the group looks at more.
    const bool idle_alike = by_kind && v.volumes.empty() && v.static_ports.empty() && v.properties.empty() &&
                            v.affinities.empty() && v.cores == 0;
    std::map<std::tuple<size_t, int64_t, int64_t, int64_t>, Scored> idle_scores;
    const auto score_of = [&](const Column& column) {
        const auto& usage = *column.usage;
        if (!column.has_gpus || !idle_alike || usage.allocs > 0 || !usage.devices.empty() ||
            usage.used != model::Comparable() || !column.job_groups.empty() || column.closed ||
            column.disk_pressure)
            return score(v, column, usage);
        const auto& has = column.available;
        const auto [known, fresh] = idle_scores.try_emplace(
            std::tuple(column.hardware->layout_hash, has.cpu, has.memory_mb, has.disk_mb));
        if (fresh) known->second = score(v, column, usage);
        return known->second;
    };
    // Caches why nodes are infeasible, with one entry per class of equivalent nodes (NodeCache::Kind).
    std::vector<std::optional<std::string>> reasons;
    for (size_t at = 0; at < nodes_.size(); ++at) {
        const auto& node = *nodes_[at];
        const size_t judged = by_kind ? columns_[at].kind : 0;
        if (judged >= reasons.size()) reasons.resize(judged + 1);
        if (!by_kind || !reasons[judged]) reasons[judged] = v.feasibility.reason(node);
        if (const auto& reason = *reasons[judged]; !reason.empty()) {
            rank(at, {false, reason});
            continue;
        }
        if (!outside_domain_.empty() && !in_domain_[at]) {
            rank(at, {false, outside_domain_});
            continue;
        }
        for (size_t i = 0; i < values.size(); ++i) values[i] = v.spreads[i].value_of(node);
        const auto [kind, fresh] = kinds.try_emplace(values, kinds.size());
        if (fresh) r.values.push_back(values);
        r.kind[at] = kind->second;
        for (size_t i = 0; i < v.properties.size(); ++i)
            if (auto value = resolve_target(v.properties[i].target, node)) r.sharing[i][*value].push_back(at);
        rank(at, score_of(columns_[at]));
    }
}

void Placer::rank(size_t at, Scored scored) {
    auto& r = *ranking_;
    const auto count = [&](const Scored& s, int by) {
        if (!s.lacks.empty()) r.unfit.count(*nodes_[at], !s.feasible || is_filter(s.lacks), s.lacks, by);
    };
    count(r.scored[at], -1);
    count(scored, 1);
    if (scored.lacks.empty())
        r.order.put(at, 2 * r.kind[at] + (scored.anti_affinity != 0 && !scored.packs_devices), scored.sum);
    else
        r.order.remove(at);
    r.scored[at] = std::move(scored);
    if (!r.evictions.empty()) r.evictions[at] = {};
}

double Placer::spread_boost(GroupView& v, const std::vector<int>& values) const {
    double total = 0, lowest = -1;
    for (size_t i = 0; i < values.size(); ++i)
        total += v.spreads[i].boost(values[i], spread_weights_, lowest);
    return total;
}

double Placer::spread_boost(GroupView& v, const model::Node& node) const {
    std::vector<int> values;
    for (auto& spread : v.spreads) values.push_back(spread.value_of(node));
    return spread_boost(v, values);
}

// Returns the few highest-scoring nodes, best first.
std::vector<Placer::Candidate> Placer::best(const PlaceRequest& request) {
    auto& r = *ranking_;
    const auto beats = [](const Candidate& a, const Candidate& b) {
        return a.first > b.first || (a.first == b.first && a.second < b.second);
    };
    std::vector<Candidate> out;
    out.reserve(kScoresKept + 1);
    const auto offer = [&](const Candidate& one) {
        if (out.size() == kScoresKept && !beats(one, out.back())) return false;
        out.insert(std::upper_bound(out.begin(), out.end(), one, beats), one);
        if (out.size() > kScoresKept) out.pop_back();
        return true;
    };
    for (size_t bucket = 0; bucket < r.order.buckets(); ++bucket) {
        if (r.order.empty(bucket)) continue;
        const double spread = spread_boost(*r.view, r.values[bucket / 2]);
        r.order.walk(bucket, [&](size_t at, double sum) {
            const bool penalty = request.penalty_nodes.contains(nodes_[at]->id());
            // The heap order ignores the reschedule penalty, so a penalized node's children may outrank it
            // and must still be visited.
            return offer({final_score(sum, r.scored[at].parts, penalty, spread), at}) || penalty;
        });
    }
    return out;
}

}  // namespace drover::server
