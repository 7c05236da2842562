// SPDX-License-Identifier: Apache-2.0
// Converts an allocation's node scores from their compact stored form (model::PackedScores) to the API's
// form. Pure.
#pragma once
#include "proto/model/allocation.pb.h"

namespace drover::server {

// The components of a node's placement score. Their values are bit positions in stored data, so add new ones
// only at the end.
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
    Preemption,
    GpuFragmentation
};

// Records a node's final score in `metric`. Then call add_score_part() for each component of that score.
void add_score(model::AllocationMetric& metric, const std::string& node_id, double score);
void add_score_part(model::AllocationMetric& metric, ScorePart part, double value);
// Expands the packed scores into score_meta_data, the form that the API uses. Allocations from older drover
// versions are already in that form.
void unpack_scores(model::AllocationMetric& metric);

}  // namespace drover::server
