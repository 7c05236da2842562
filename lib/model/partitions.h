// SPDX-License-Identifier: Apache-2.0
// Partitions: named presets of nodes, limits and defaults for a namespace's batch jobs.
#pragma once
#include <string_view>

#include "proto/model/operator.pb.h"

namespace drover::model {

// Returns null if there is none.
const Partition* find_partition(const Namespace& ns, std::string_view name);
// Returns the pool of the partition, or else the namespace's default pool.
std::string pool_of(const Namespace& ns, const Partition* partition);
// Returns the time limits and default resources that apply in the partition, or without one if `name` is not
// a partition. A partition can only lower the namespace's `max_time_limit`.
Partition run_limits_in(const Namespace& ns, std::string_view name);

}  // namespace drover::model
