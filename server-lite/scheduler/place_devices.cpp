// SPDX-License-Identifier: Apache-2.0
// Placer: chooses a node's devices, and scores how well a placement packs them.
#include <cmath>

#include "base/clock.h"
#include "server-lite/scheduler/place_inside.h"

namespace drover::server {
namespace {

// Grows from 0 to 1.5, which it reaches when the node's device tasks have run for 64 hours in total. Old
// tasks are likely to continue, so a new task beside them is least likely to keep a node from becoming empty.
double task_age_score(const NodeUsage& usage, int64_t now) {
    int64_t minutes = 0;
    for (const int64_t since : usage.devices_since) minutes += std::max<int64_t>(0, now - since) / kMinute;
    return 1.5 * std::min(1.0, std::log2(1 + static_cast<double>(minutes) / 30) / 7);
}

}  // namespace

// Built on first use, so that clusters without GPUs do not pay for it.
Fragmentation& Placer::fragmentation(const GroupView& v) const {
    if (!v.fragmentation) {
        // The group counts as one more sample, since it may be the first of its kind.
        auto mix = state_.request_mix;
        count_requests(mix, job_, *v.group, v.need, 1);
        v.fragmentation = std::make_unique<Fragmentation>(mix, job_.node_pool());
    }
    return *v.fragmentation;
}

std::optional<HardwareOffer> Placer::choose_hardware(const GroupView& v, const Column& column,
                                                     const NodeUsage& usage, std::string& lacks) const {
    if (spread_algorithm_) return offer_hardware(v.hardware, *column.hardware, usage, &lacks);
    const auto stranded = [&](std::span<const int64_t> free_parts) {
        return fragmentation(v).stranded(*column.hardware, free_parts, column.available,
                                         v.added_to(usage, column));
    };
    return offer_hardware(v.hardware, *column.hardware, usage, &lacks, std::cref(stranded));
}

void Placer::prefer_counted_gpus(const PlaceRequest& request, PlaceOption& option,
                                 model::AllocationMetric& metric) {
    if (quota_.use().shared_gpus.empty()) return;
    const auto needed = demand(request, &option);
    bool adds_gpu = false;
    for (const auto& [kind, gpus] : needed.placed.shared_gpus)
        for (const auto& [key, parts] : gpus) adds_gpu |= !quota_.use().shares(key);
    GroupView& v = view(*request.group);
    const bool has_preference = !v.spreads.empty() || !v.affinities.empty() || v.device_weights > 0 ||
                                !request.penalty_nodes.empty() || !request.preferred_node.empty();
    if (!adds_gpu || (has_preference && quota_.lacks(needed).empty())) return;

    auto unconfined = std::exchange(ranking_, nullptr);
    v.hardware.only_gpus_of = &quota_.use();
    model::AllocationMetric again;
    if (auto other = select_node(request, again); other && other->victims.empty()) {
        option = std::move(*other);
        metric = std::move(again);
    }
    v.hardware.only_gpus_of = nullptr;
    ranking_ = std::move(unconfined);
}

double Placer::score_packing(const GroupView& v, const Column& column, const NodeUsage& usage,
                             const Room& space, Scored& s) const {
    s.packs_devices = true;
    if (column.has_gpus) {
        const auto& hardware = *column.hardware;
        const auto unchanged = space.hardware ? std::vector<int64_t>() : hardware.free_parts(usage);
        const auto& before = space.hardware ? space.hardware->free_before : unchanged;
        const auto& after = space.hardware ? space.hardware->free_after : unchanged;
        auto& estimate = fragmentation(v);
        s.stranded_before =
            static_cast<float>(estimate.stranded(hardware, before, column.available, usage.used));
        s.stranded_after = static_cast<float>(
            estimate.stranded(hardware, after, column.available, v.added_to(usage, column)));
        s.free_gpus = static_cast<float>(free_gpus(hardware, after));
    }
    const double score = fragmentation_score(s.stranded_after - s.stranded_before);
    if (v.hardware.device_requests.empty()) {
        s.packing = -1;  // cancels the best binpack score, so that nodes without GPUs rank higher
        return score + kTieBreakWeight * (s.binpack + s.packing) + s.anti_affinity;
    }
    s.packing = static_cast<float>(space.hardware->packing + task_age_score(usage, now_));
    return score + kTieBreakWeight * (s.binpack + s.packing + s.anti_affinity);
}

void Placer::note_fragmentation(const GroupView& v, const Scored& s, model::AllocationMetric& metric) const {
    if (s.free_gpus == 0 && v.hardware.device_requests.empty()) return;
    const auto rounded = [](double gpus) { return std::round(gpus * 1000) / 1000; };
    auto& out = *metric.mutable_gpu_fragmentation();
    out.set_free(rounded(s.free_gpus));
    out.set_stranded_before(rounded(s.stranded_before));
    out.set_stranded_after(rounded(s.stranded_after));
    out.set_samples(fragmentation(v).samples());
}

}  // namespace drover::server
