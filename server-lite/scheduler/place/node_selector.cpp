// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/node_selector.h"

#include "server-lite/scheduler/place/assign.h"

namespace drover::server {
namespace {

constexpr double kScoreTolerance = 0.05;  // scores that differ by less count as a tie

}  // namespace

std::optional<PlaceOption> NodeSelector::select(const PlaceRequest& request, GroupView& group,
                                                model::AllocationMetric& metric) {
    group.volumes.set_name(request.name);
    metric.Clear();
    nodes_.put_counts(metric);
    return request.only_node.empty() ? select_among_all(request, group, metric)
                                     : select_only(request, group, metric);
}

std::optional<PlaceOption> NodeSelector::select_among_all(const PlaceRequest& request, GroupView& group,
                                                          model::AllocationMetric& metric) {
    ranker_.rank(group);
    std::optional<PlaceOption> option;
    std::vector<RankedNode> top;
    while (!option) {
        top = ranker_.best(request);
        if (top.empty()) break;
        if (contended_) shuffle_ties(top);
        put_preferred_first(request, top);
        const auto& node = nodes_[top[0].at];
        // Only the assignment detects some shortages, such as that of dynamic ports.
        if (auto misfit = assign_resources(group, node, *node.usage, seeded_, option))
            ranker_.reject(top[0].at, std::move(misfit));
    }
    metric.set_nodes_evaluated(std::ssize(nodes_));
    ranker_.misfits().put(metric);
    for (const auto& one : top) scorer_.put(request, group, nodes_[one.at], ranker_.score(one.at), metric);
    // A search that is limited to some GPUs only tries to improve on a place that was found already.
    if (option || !evictor_.enabled() || group.devices.is_limited()) return option;
    return evictor_.evict_cheapest(request, group, ranker_, metric);
}

std::optional<PlaceOption> NodeSelector::select_only(const PlaceRequest& request, GroupView& group,
                                                     model::AllocationMetric& metric) {
    metric.set_nodes_evaluated(1);
    const auto* node = nodes_.find(request.only_node);
    if (!node) {
        metric.set_nodes_filtered(1);
        return std::nullopt;
    }
    NodeScore score = nodes_.is_eligible(*node)
                          ? scorer_.score_if_feasible(group, *node)
                          : NodeScore{{Misfit::Kind::Infeasible, "node is not accepting allocations"}};
    std::optional<PlaceOption> option;
    if (!score.misfit) score.misfit = assign_resources(group, *node, *node->usage, seeded_, option);
    if (option)
        scorer_.put(request, group, *node, score, metric);
    else if (evictor_.enabled() && !score.misfit.is_filter())
        option = evictor_.evict_on(request, group, *node, metric);
    if (option) return option;
    MisfitCounts misfits;
    misfits.count(*node->node, score.misfit, 1);
    misfits.put(metric);
    return std::nullopt;
}

void NodeSelector::shuffle_ties(std::vector<RankedNode>& top) {
    const auto worse = std::ranges::find_if(
        top, [&](const RankedNode& one) { return one.total < top[0].total - kScoreTolerance; });
    for (auto ties = static_cast<size_t>(worse - top.begin()); ties > 1; --ties)
        std::swap(top[ties - 1], top[seeded_.below(ties)]);
}

void NodeSelector::put_preferred_first(const PlaceRequest& request, std::vector<RankedNode>& top) const {
    const auto* preferred = request.preferred_node.empty() ? nullptr : nodes_.find(request.preferred_node);
    if (!preferred || !nodes_.is_eligible(*preferred)) return;
    const size_t at = nodes_.index_of(*preferred);
    if (ranker_.score(at).misfit) return;
    std::erase_if(top, [at](const RankedNode& one) { return one.at == at; });
    top.insert(top.begin(), {0, at});
}

}  // namespace drover::server
