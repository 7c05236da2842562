// SPDX-License-Identifier: Apache-2.0
// Finds the problems of nodes that several teams share. Pure.
#pragma once
#include <functional>

#include "server-lite/diagnosis/tracked_time.h"
#include "server-lite/endpoints/health/problems.h"

namespace drover::server {

// Returns the problems of the allocations of the job with this key, which may have been purged: stops that
// take too long, and levels that do not apply yet.
ProblemVector find_allocation_problems(const State& state, std::string_view key, TrackedTime& time);

// Returns the namespaces that share a node without anyone having chosen their isolation level.
ProblemVector find_unisolated_teams(const State& state);

// Describes a node's nearly full disk. Names only the allocations of namespaces that `may_read` accepts.
std::string describe_disk_pressure(const State& state, const model::NodeReport& report,
                                   const std::function<bool(std::string_view)>& may_read);

}  // namespace drover::server
