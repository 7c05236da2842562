// SPDX-License-Identifier: Apache-2.0
// Decides what needs attention in a cluster. Pure.
#pragma once
#include "proto/cluster/health.pb.h"
#include "proto/cluster/operator.pb.h"
#include "server-lite/diagnosis/tracked_time.h"
#include "server-lite/leader/heartbeats.h"

namespace drover::server {

using ProblemVector = std::vector<cluster::Problem>;

// Returns the problems of the job with this key. See job_blockers() for the other arguments.
ProblemVector find_job_problems(const State& state, std::string_view key, TrackedTime& time,
                                size_t& forecasts);
// Returns the allocations that should leave a device, but cannot.
ProblemVector find_evacuation_problems(const State& state, int64_t now);
// `may_read` tells whether the caller may see the jobs of a namespace.
ProblemVector find_node_problems(const State& state, const Heartbeats::Reports& reports, int64_t now,
                                 const std::function<bool(std::string_view)>& may_read);
// Adds the nodes that have missed their heartbeats, but that the leader has not marked down yet.
void add_silent_nodes(const State& state, const Heartbeats& heartbeats, ProblemVector& out);
// Returns the problems that concern every user of the region.
ProblemVector find_region_problems(const State& state, const std::string& region);
// `reports` is keyed by server ID.
ProblemVector find_server_problems(const cluster::OperatorHealth& health,
                                   const std::map<std::string, model::ServerReport>& reports, int64_t now);
// Adds a problem if the server with the least room is short of memory, or soon will be. `refusal` is the use
// at which work was refused recently, if any was.
void add_memory_problem(const ServerMemoryUse& fullest, const std::optional<ServerMemoryUse>& refusal,
                        ProblemVector& out);
// Adds the problems that absent servers and unreachable regions cause. `region_errors` is keyed by region.
void add_membership_problems(const State& current, const std::string& region,
                             const std::vector<raft::Peer>& peers,
                             const std::map<std::string, std::string>& region_errors, ProblemVector& out);

// Adds the problems to `out` by urgency. Each kind has its own limit, so that a long queue cannot hide a lost
// node.
void rank_problems(const std::vector<const cluster::Problem*>& problems, cluster::ProblemList& out);

}  // namespace drover::server
