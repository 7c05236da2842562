// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/scores.h"

#include <algorithm>
#include <array>
#include <bit>

namespace drover::server {

void add_score(model::AllocationMetric& metric, const std::string& node_id, double score) {
    auto& packed = *metric.mutable_packed_scores();
    packed.add_node_ids(node_id);
    packed.add_parts(0);
    packed.add_values(score);
}

void add_score_part(model::AllocationMetric& metric, ScorePart part, double value) {
    auto& packed = *metric.mutable_packed_scores();
    auto& parts = *packed.mutable_parts()->rbegin();
    const uint32_t later = parts >> static_cast<unsigned>(part);
    parts |= 1U << static_cast<unsigned>(part);
    packed.add_values(value);
    if (later == 0) return;
    // Values are stored in ScorePart order.
    const auto end = packed.mutable_values()->end();
    std::rotate(end - 1 - std::popcount(later), end - 1, end);
}

void unpack_scores(model::AllocationMetric& metric) {
    static constexpr std::array kNames = {
        "binpack",    "devices",           "device-locality",         "device-packing", "device-otherwise",
        "numa",       "job-anti-affinity", "node-reschedule-penalty", "node-affinity",  "allocation-spread",
        "preemption", "gpu-fragmentation"};
    static_assert(kNames.size() == static_cast<size_t>(ScorePart::GpuFragmentation) + 1);
    const auto& packed = metric.packed_scores();
    auto value = packed.values().begin();
    const auto next = [&] { return value == packed.values().end() ? 0 : *value++; };
    for (int i = 0; i < std::min(packed.node_ids_size(), packed.parts_size()); ++i) {
        auto& meta = *metric.add_score_meta_data();
        meta.set_node_id(packed.node_ids(i));
        meta.set_norm_score(next());
        for (uint32_t part = 0, parts = packed.parts(i); parts != 0; ++part, parts >>= 1) {
            if ((parts & 1) == 0) continue;
            const double score = next();
            if (part < kNames.size())
                (*meta.mutable_scores())[kNames[part]] = score;  // skips parts from newer servers
        }
    }
    metric.clear_packed_scores();
}

}  // namespace drover::server
