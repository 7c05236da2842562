// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/node_scorer.h"

#include <cmath>

#include "base/clock.h"
#include "model/status.h"
#include "server-lite/state/node_pools.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {

// The weight of the parts that decide between nodes with about the same fragmentation score.
constexpr double kTieBreakWeight = 0.01;

// Grows from 0 to 1.5, which it reaches when the node's device tasks have run for 64 hours in total. Old
// tasks are likely to continue, so a new task beside them is least likely to keep a node from becoming empty.
double task_age_score(const NodeUsage& usage, int64_t now) {
    int64_t minutes = 0;
    for (const int64_t since : usage.devices_since) minutes += std::max<int64_t>(0, now - since) / kMinute;
    return 1.5 * std::min(1.0, std::log2(1 + static_cast<double>(minutes) / 30) / 7);
}

double affinity_score(const GroupView& group, const model::Node& node) {
    double matched = 0;
    for (const auto* affinity : group.affinities)
        if (check_affinity(*affinity, node)) matched += affinity->has_weight() ? affinity->weight() : 50;
    return group.affinity_weights > 0 ? matched / group.affinity_weights : 0;
}

void add_hardware_parts(const DeviceChooser& devices, const HardwareOffer& offer, NodeScore& score) {
    if (devices.affinity_weights() > 0) score.add(score.devices = offer.matched / devices.affinity_weights());
    if (devices.wants_several() || offer.locality < 0)
        score.add(score.locality = static_cast<float>(offer.locality));
    if (devices.prefers_numa()) score.add(score.numa = offer.scattered == 0 ? 1 : 0);
    // Each step down a list of fallbacks costs more than all other parts together can give.
    if (offer.otherwise > 0)
        score.otherwise = -4 * std::pow(3.0f, static_cast<float>(std::min<size_t>(offer.otherwise, 12)));
}

void put_fragmentation(const DeviceChooser& devices, const NodeScore& score,
                       model::AllocationMetric& metric) {
    if (score.free_gpus == 0 && !devices.wants_devices()) return;
    const auto rounded = [](double gpus) { return std::round(gpus * 1000) / 1000; };
    auto& out = *metric.mutable_gpu_fragmentation();
    out.set_free(rounded(score.free_gpus));
    out.set_stranded_before(rounded(score.stranded_before));
    out.set_stranded_after(rounded(score.stranded_after));
    out.set_samples(devices.samples());
}

}  // namespace

NodeScorer::NodeScorer(const State& state, const model::Job& job, const CandidateNodes& nodes,
                       const GroupViews& groups, int64_t now)
    : groups_(groups),
      now_(now),
      spread_algorithm_(uses_spread_algorithm(state, job)),
      packs_batch_work_(nodes.any_gpus() && !spread_algorithm_ && job.type() == model::kJobTypeBatch) {}

NodeScore NodeScorer::score(const GroupView& group, const CandidateNode& node, const NodeUsage& usage) const {
    NodeScore score;
    NodeFit fit = check_fit(group, node, usage);
    if (fit.misfit) {
        score.misfit = std::move(fit.misfit);
        return score;
    }
    const auto used_after = group.added_to(usage, node);
    score.binpack = spread_algorithm_ ? model::score_spread(node.available, used_after)
                                      : model::score_binpack(node.available, used_after);
    score.anti_affinity = anti_affinity(group, node);
    // Work without devices strands a node's GPUs too, by taking the CPU and memory that they need.
    const bool involves_devices = node.has_gpus || group.devices.wants_devices();
    if (involves_devices && !spread_algorithm_) {
        score.add(packing(group, node, usage, fit.hardware, score));
    } else {
        score.add(score.binpack);
        if (score.anti_affinity != 0) score.add(score.anti_affinity);
    }
    if (fit.hardware) add_hardware_parts(group.devices, *fit.hardware, score);
    if (!group.affinities.empty()) score.add(score.affinity = affinity_score(group, *node.node));
    score.sum += static_cast<double>(score.otherwise) * score.parts;  // it is added to their mean
    if (node.drain_ahead) score.sum -= score.parts;                   // likewise
    return score;
}

NodeScore NodeScorer::score_if_feasible(GroupView& group, const CandidateNode& node) const {
    const auto& reason = group.feasibility.reason(*node.node);
    return reason.empty() ? score(group, node, *node.usage) : NodeScore{{Misfit::Kind::Infeasible, reason}};
}

double NodeScorer::anti_affinity(const GroupView& group, const CandidateNode& node) const {
    const auto same = node.job_groups.find(group.group->name());
    if (same == node.job_groups.end()) return 0;
    const auto desired = static_cast<double>(std::max<int64_t>(1, group.group->count()));
    const double part = -static_cast<double>(same->second + 1) / desired;
    // Keeping batch allocations apart is not worth stranding GPUs.
    return packs_batch_work_ && !group.devices.wants_devices() ? part * kTieBreakWeight : part;
}

double NodeScorer::packing(const GroupView& group, const CandidateNode& node, const NodeUsage& usage,
                           const std::optional<HardwareOffer>& offer, NodeScore& score) const {
    score.packs_devices = true;
    if (node.has_gpus) {
        const auto unchanged = offer ? std::vector<int64_t>() : node.hardware->free_parts(usage);
        const auto& before = offer ? offer->free_before : unchanged;
        const auto& after = offer ? offer->free_after : unchanged;
        score.stranded_before = static_cast<float>(group.devices.stranded(node, before, usage.used));
        score.stranded_after =
            static_cast<float>(group.devices.stranded(node, after, group.added_to(usage, node)));
        score.free_gpus = static_cast<float>(free_gpus(*node.hardware, after));
    }
    const double growth = fragmentation_score(score.stranded_after - score.stranded_before);
    if (!group.devices.wants_devices()) {
        score.packing = -1;  // cancels the best binpack score, so that nodes without GPUs rank higher
        return growth + kTieBreakWeight * (score.binpack + score.packing) + score.anti_affinity;
    }
    score.packing = static_cast<float>(offer->packing + task_age_score(usage, now_));
    return growth + kTieBreakWeight * (score.binpack + score.packing + score.anti_affinity);
}

double NodeScorer::spread_boost(GroupView& group, const std::vector<int>& values) const {
    double total = 0, lowest = -1;
    for (size_t i = 0; i < values.size(); ++i)
        total += group.spreads[i].boost(values[i], groups_.spread_weights(), lowest);
    return total;
}

void NodeScorer::put(const PlaceRequest& request, GroupView& group, const CandidateNode& node,
                     const NodeScore& score, model::AllocationMetric& metric) const {
    const bool penalty = request.penalty_nodes.contains(node.id());
    std::vector<int> values;
    values.reserve(group.spreads.size());
    for (auto& spread : group.spreads) values.push_back(spread.value_of(*node.node));
    const double spread = spread_boost(group, values);
    add_score(metric, node.id(), score.total(penalty, spread));
    const auto part = [&](ScorePart which, double value) { add_score_part(metric, which, value); };
    part(ScorePart::Binpack, score.binpack);
    if (group.devices.affinity_weights() > 0) part(ScorePart::Devices, score.devices);
    if (group.devices.wants_several() || score.locality < 0) part(ScorePart::DeviceLocality, score.locality);
    if (score.packs_devices) part(ScorePart::DevicePacking, score.packing);
    if (score.otherwise != 0) part(ScorePart::DeviceOtherwise, score.otherwise);
    if (group.devices.prefers_numa()) part(ScorePart::Numa, score.numa);
    part(ScorePart::JobAntiAffinity, score.anti_affinity);
    part(ScorePart::ReschedulePenalty, penalty || node.drain_ahead ? -1 : 0);
    part(ScorePart::NodeAffinity, score.affinity);
    if (!group.spreads.empty()) part(ScorePart::Spread, spread);
    if (!score.packs_devices || !node.has_gpus) return;
    part(ScorePart::GpuFragmentation, fragmentation_score(score.stranded_after - score.stranded_before));
    const bool selected = metric.packed_scores().node_ids_size() == 1;
    if (selected) put_fragmentation(group.devices, score, metric);
}

}  // namespace drover::server
