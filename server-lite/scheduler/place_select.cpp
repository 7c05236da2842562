// SPDX-License-Identifier: Apache-2.0
// Placer: selects the best node with capacity, or else the one where preemption costs the least.
#include "model/job_compare.h"
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {
constexpr double kScoreTolerance = 0.05;  // scores that differ by less count as a tie

// Returns true if the request replaces a member of a gang whose time limit keeps running.
bool keeps_gang_deadline(const model::Job& job, const PlaceRequest& request) {
    const auto* old = request.replaces;
    return old && !request.group->gang().empty() && holds_resources(*old) && !old->brief.server_terminal &&
           model::group_update(*old->job, job, request.group->name()) != model::GroupUpdate::Destructive;
}

}  // namespace

std::optional<PlaceOption> Placer::select_node(const PlaceRequest& request, model::AllocationMetric& metric) {
    view(*request.group).volumes.set_name(request.name);
    metric.Clear();
    metric.set_nodes_in_pool(in_pool_);
    metric.set_node_pool(job_.node_pool());
    metric.mutable_nodes_available()->insert(available_by_dc_.begin(), available_by_dc_.end());
    return request.only_node.empty() ? select_among_all(request, metric) : select_only(request, metric);
}

std::optional<PlaceOption> Placer::select(const PlaceRequest& request, model::AllocationMetric& metric) {
    // What the job's stopped allocations free may be reserved, and a new allocation has a new time limit.
    const auto outdated = [&](const auto& real) { return columns_[real.first].own_stops_changed; };
    if (std::ranges::any_of(real_usage_, outdated) && !keeps_gang_deadline(job_, request)) withhold();
    auto option = select_node(request, metric);
    // Guaranteed work takes reserved capacity last, so that a job that fits beside it can still start.
    if (!option && override_reservations(request)) option = select_node(request, metric);
    if (option && overriding_ && quota_.claim(demand(request, &*option)).empty()) {
        withhold();
        option = select_node(request, metric);
    }
    if (option) prefer_counted_gpus(request, *option, metric);
    const auto lacks = fit_quota(request, option, metric);
    if (option && lacks.empty()) return option;
    metric.mutable_quota_exhausted()->Assign(lacks.begin(), lacks.end());
    // Placement failed. The metrics go into the evaluation, which stores scores in their unpacked form.
    unpack_scores(metric);
    metric.clear_gpu_fragmentation();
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
    return option || !evicts() || v.hardware.only_gpus_of ? std::move(option)
                                                          : evict_somewhere(request, metric);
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
                                                      : "node is not accepting allocations"};
    if (s.lacks.empty()) s = score(v, *column, *column->usage);
    std::optional<PlaceOption> option;
    if (s.lacks.empty()) s.lacks = take(v, *column, *column->usage, option);
    const bool filtered = !s.feasible || is_filter(s.lacks);
    if (option)
        note_score(request, v, *column, s, metric);
    else if (evicts() && !filtered)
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

void Placer::note_score(const PlaceRequest& request, GroupView& v, const Column& column, const Scored& s,
                        model::AllocationMetric& metric) const {
    const bool penalty = request.penalty_nodes.contains(column.node->id());
    const double spread = spread_boost(v, *column.node);
    add_score(metric, column.node->id(), final_score(s.sum, s.parts, penalty, spread));
    const auto part = [&](ScorePart which, double value) { add_score_part(metric, which, value); };
    part(ScorePart::Binpack, s.binpack);
    if (v.device_weights > 0) part(ScorePart::Devices, s.devices);
    if (v.several_devices || s.locality < 0) part(ScorePart::DeviceLocality, s.locality);
    if (s.packs_devices) part(ScorePart::DevicePacking, s.packing);
    if (s.otherwise != 0) part(ScorePart::DeviceOtherwise, s.otherwise);
    if (v.prefers_numa) part(ScorePart::Numa, s.numa);
    part(ScorePart::JobAntiAffinity, s.anti_affinity);
    part(ScorePart::ReschedulePenalty, penalty ? -1 : 0);
    part(ScorePart::NodeAffinity, s.affinity);
    if (!v.spreads.empty()) part(ScorePart::Spread, spread);
    if (!s.packs_devices || !column.has_gpus) return;
    part(ScorePart::GpuFragmentation, fragmentation_score(s.stranded_after - s.stranded_before));
    const bool selected = metric.packed_scores().node_ids_size() == 1;  // the selected node is noted first
    if (selected) note_fragmentation(v, s, metric);
}

}  // namespace drover::server
