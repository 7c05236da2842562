// SPDX-License-Identifier: Apache-2.0
// Placer: selects the best node with capacity, or else the one where preemption costs the least.
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/scheduler/preempt.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {
constexpr double kScoreTolerance = 0.05;  // scores that differ by less count as a tie
}

std::optional<PlaceOption> Placer::select(const PlaceRequest& request, model::AllocationMetric& metric) {
    view(*request.group).volumes.set_name(request.name);
    metric.Clear();
    metric.set_nodes_in_pool(in_pool_);
    metric.set_node_pool(job_.node_pool());
    metric.mutable_nodes_available()->insert(available_by_dc_.begin(), available_by_dc_.end());
    auto option =
        request.only_node.empty() ? select_among_all(request, metric) : select_only(request, metric);
    if (option) {
        const auto lacks = quota_.lacks(&option->resources);
        if (lacks.empty()) return option;
        metric.mutable_quota_exhausted()->Assign(lacks.begin(), lacks.end());
    }
    // Placement failed. The metrics go into the evaluation, which stores scores in their unpacked form.
    unpack_scores(metric);
    if (metric.nodes_exhausted() > 0)
        for (const auto& task : request.group->tasks()) {
            auto& asked = (*metric.mutable_resources_exhausted())[task.name()];
            asked.set_cpu(task.resources().cpu());
            asked.set_memory_mb(task.resources().memory_mb());
        }
    explain(request, metric);
    return std::nullopt;
}

bool Placer::fits(const PlaceRequest& request, const model::Node& node) {
    const auto* column = column_of(node.id());
    if (!column || index_of(*column) >= nodes_.size()) return false;
    GroupView& v = view(*request.group);
    v.volumes.set_name(request.name);
    return v.feasibility.reason(node).empty() && room(v, *column, *column->usage).exhausted.empty();
}

std::optional<PlaceOption> Placer::select_among_all(const PlaceRequest& request,
                                                    model::AllocationMetric& metric) {
    GroupView& v = view(*request.group);
    Ranking& r = ranking(v);
    std::optional<PlaceOption> option;
    std::vector<Candidate> top;
    while (!option && !(top = best(request)).empty()) {
        if (contended_) {
            const auto worse = std::find_if(top.begin(), top.end(), [&](const auto& one) {
                return one.first < top[0].first - kScoreTolerance;
            });
            for (auto alike = static_cast<size_t>(worse - top.begin()); alike > 1; --alike)
                std::swap(top[alike - 1], top[seeded_.below(alike)]);
        }
        const auto* preferred = request.preferred_node.empty() ? nullptr : column_of(request.preferred_node);
        if (const size_t at = preferred ? index_of(*preferred) : nodes_.size();
            at < nodes_.size() && r.scored[at].lacks.empty()) {
            std::erase_if(top, [&](const Candidate& one) { return one.second == at; });
            top.insert(top.begin(), {0, at});
        }
        const auto& column = columns_[top[0].second];
        // Only assign() detects some shortages, such as dynamic ports. The node is then excluded until its
        // usage changes.
        if (auto lacks = take(v, column, *column.usage, option); !lacks.empty())
            rank(top[0].second, {true, std::move(lacks)});
    }
    metric.set_nodes_evaluated(std::ssize(nodes_));
    r.unfit.put(metric);
    for (const auto& [score, at] : top) note_score(request, v, columns_[at], r.scored[at], metric);
    return option || !preempts_ ? std::move(option) : evict_somewhere(request, metric);
}

std::optional<PlaceOption> Placer::select_only(const PlaceRequest& request, model::AllocationMetric& metric) {
    GroupView& v = view(*request.group);
    metric.set_nodes_evaluated(1);
    const auto* column = column_of(request.only_node);
    if (!column) {
        metric.set_nodes_filtered(1);
        return std::nullopt;
    }
    Scored s{false, index_of(*column) < nodes_.size() ? v.feasibility.reason(*column->node)
                                                      : "node takes nothing new"};
    if (s.lacks.empty()) s = score(v, *column, *column->usage);
    std::optional<PlaceOption> option;
    if (s.lacks.empty()) s.lacks = take(v, *column, *column->usage, option);
    const bool filtered = !s.feasible || is_filter(s.lacks);
    if (option)
        note_score(request, v, *column, s, metric);
    else if (preempts_ && !filtered)
        option = evict(request, *column, metric);
    if (option) return option;
    Unfit unfit;
    unfit.count(*column->node, filtered, s.lacks, 1);
    unfit.put(metric);
    return std::nullopt;
}

std::string Placer::take(const GroupView& v, const Column& column, const NodeUsage& usage,
                         std::optional<PlaceOption>& out) {
    model::AllocatedResources resources = v.ask;
    auto lacks = assign(v, column, usage, resources);
    if (lacks.empty())
        out = PlaceOption{column.node, std::move(resources), *v.volumes.on(*column.node, usage)};
    return lacks;
}

Placer::Eviction Placer::eviction(const GroupView& v, const Column& column) {
    Eviction out;
    out.known = true;
    PreemptionInput input;
    input.candidates = preemptible(column);
    if (input.candidates.empty()) return out;
    input.usage = *column.usage;
    input.missing = column.usage->used;
    input.missing.add(v.need);
    input.missing.subtract(column.available);
    input.preempted = [this](const AllocRecord& record) {
        const auto found = preempted_of_.find({record.alloc->job_id(), record.alloc->task_group()});
        return found == preempted_of_.end() ? 0 : found->second;
    };
    input.fits = [&](const NodeUsage& usage) { return room(v, column, usage).exhausted.empty(); };
    out.victims = choose_victims(std::move(input));
    NodeUsage rest = *column.usage;
    for (const auto& victim : out.victims) {
        subtract_usage(rest, *victim->alloc);
        out.priority = std::max(out.priority, victim_priority(*victim));
    }
    out.scored = score(v, column, rest);
    return out;
}

std::optional<PlaceOption> Placer::evict(const PlaceRequest& request, const Column& column,
                                         model::AllocationMetric& metric) {
    GroupView& v = view(*request.group);
    auto found = eviction(v, column);
    if (found.victims.empty()) return std::nullopt;
    NodeUsage rest = *column.usage;
    for (const auto& victim : found.victims) subtract_usage(rest, *victim->alloc);
    std::optional<PlaceOption> option;
    if (!take(v, column, rest, option).empty()) return std::nullopt;
    const double harm = preemption_score(found.victims);
    found.scored.sum += harm;
    ++found.scored.parts;
    note_score(request, v, column, found.scored, metric);
    add_score_part(metric, ScorePart::Preemption, harm);
    option->victims = std::move(found.victims);
    return option;
}

// Selects a node on which to preempt allocations. Prefers the node whose most important victim has the lowest
// priority, then the one with the fewest victims, then the best score.
std::optional<PlaceOption> Placer::evict_somewhere(const PlaceRequest& request,
                                                   model::AllocationMetric& metric) {
    auto& r = *ranking_;
    r.evictions.resize(nodes_.size());
    for (;;) {
        std::optional<std::tuple<int64_t, size_t, double, size_t>> least;
        for (size_t at = 0; at < nodes_.size(); ++at) {
            auto& known = r.evictions[at];
            if (!known.known && r.scored[at].feasible && !is_filter(r.scored[at].lacks))
                known = eviction(*r.view, columns_[at]);
            if (known.victims.empty()) continue;
            const double score = final_score(known.scored.sum, known.scored.parts,
                                             request.penalty_nodes.contains(nodes_[at]->id()),
                                             spread_boost(*r.view, r.values[r.kind[at]]));
            const std::tuple harm(known.priority, known.victims.size(), -score, at);
            if (!least || harm < *least) least = harm;
        }
        if (!least) return std::nullopt;
        const size_t at = std::get<3>(*least);
        if (auto option = evict(request, columns_[at], metric)) return option;
        r.evictions[at].victims.clear();
    }
}

void Placer::note_score(const PlaceRequest& request, GroupView& v, const Column& column, const Scored& s,
                        model::AllocationMetric& metric) const {
    const bool penalty = request.penalty_nodes.contains(column.node->id());
    const double spread = spread_boost(v, *column.node);
    add_score(metric, column.node->id(), final_score(s.sum, s.parts, penalty, spread));
    const auto part = [&](ScorePart which, double value) { add_score_part(metric, which, value); };
    part(ScorePart::Binpack, s.binpack);
    if (v.device_weights > 0) part(ScorePart::Devices, s.devices);
    if (v.several_devices) part(ScorePart::DeviceLocality, s.locality);
    if (!v.hardware.device_requests.empty() && !spread_algorithm_) part(ScorePart::DevicePacking, s.packing);
    if (s.otherwise != 0) part(ScorePart::DeviceOtherwise, s.otherwise);
    if (v.prefers_numa) part(ScorePart::Numa, s.numa);
    part(ScorePart::JobAntiAffinity, s.anti_affinity);
    part(ScorePart::ReschedulePenalty, penalty ? -1 : 0);
    part(ScorePart::NodeAffinity, s.affinity);
    if (!v.spreads.empty()) part(ScorePart::Spread, spread);
}

}  // namespace drover::server
