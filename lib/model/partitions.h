// SPDX-License-Identifier: Apache-2.0
// Partitions: named presets of nodes, limits and defaults for a namespace's batch jobs.
#pragma once
#include <optional>
#include <string_view>

#include "proto/model/operator.pb.h"

namespace drover::model {

// A list such as "a,b" is one partition with the nodes of all, the lowest time limit and the defaults of the
// first. It exists only if they have the same pool and priority, and one constraint can select their nodes.
std::optional<Partition> find_partition(const Namespace& ns, std::string_view names);
// Returns the pool of the partition, or else the namespace's default pool.
std::string pool_of(const Namespace& ns, const std::optional<Partition>& partition = std::nullopt);
// Returns the time limits and default resources that apply in the partition, or without one if `name` is not
// a partition. A partition can only lower the namespace's `max_time_limit`.
Partition run_limits_in(const Namespace& ns, std::string_view name);

}  // namespace drover::model
