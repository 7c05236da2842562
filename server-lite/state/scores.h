// SPDX-License-Identifier: Apache-2.0
// The scores of the best nodes for an allocation, packed as servers keep them (model::PackedScores) and
// spelled out as people and the API get them. Pure.
#pragma once
#include "proto/model/allocation.pb.h"

namespace drover::server {

// These are bits in stored data: new ones go to the end.
enum class ScorePart {
    Binpack,
    Devices,
    DeviceLocality,
    DevicePacking,
    DeviceOtherwise,
    Numa,
    JobAntiAffinity,
    ReschedulePenalty,
    NodeAffinity,
    Spread,
    Preemption
};

// One more node. Its parts follow, in the order of ScorePart.
void add_score(model::AllocationMetric& metric, const std::string& node_id, double score);
void add_score_part(model::AllocationMetric& metric, ScorePart part, double value);
// Moves them to score_meta_data, where allocations of earlier versions have them already.
void unpack_scores(model::AllocationMetric& metric);

}  // namespace drover::server
