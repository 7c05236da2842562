// SPDX-License-Identifier: Apache-2.0
// Keeps the result, node and times of each index in a run's record, which outlasts the allocations. Pure.
#pragma once
#include <string>

#include "proto/model/run.pb.h"

namespace drover::server {

inline constexpr int kRecordedIndexesMax = 2500;  // about 50 KiB

// Returns the value for Run.recorded_indexes. The run must have its details.
std::string pack_indexes(const model::Run& run);
// Replaces `recorded_indexes` by entries of `indexes`. Entries that still have an allocation stay.
void expand_recorded_indexes(model::Run& record);

}  // namespace drover::server
