// SPDX-License-Identifier: Apache-2.0
// Autopilot's rules, as pure functions: when a server is healthy, becomes a voter, or is removed. The
// leader's HealthMonitor supplies the inputs, and PeerManager acts on the results.
#pragma once
#include <cstdint>

#include "proto/cluster/operator.pb.h"
#include "proto/model/autopilot.pb.h"

namespace drover::server {

// A server is healthy if it is alive in gossip, is in the leader's term, had recent contact with the leader
// and trails its log by at most max_trailing_logs.
bool is_healthy(const model::AutopilotConfiguration& config, const cluster::ServerHealth& server,
                const cluster::ServerHealth& leader);

// Returns true if enough voters remain after removing a failed one. The minimum is min_quorum or, if that is
// unset, bootstrap_expect.
bool can_remove_voter(const model::AutopilotConfiguration& config, int64_t voters, int64_t bootstrap_expect);

// Returns how long a server must be healthy before it becomes a voter. Returns 0 if the leader is too new to
// have observed that period; the server then only has to catch up with the log.
int64_t required_stable_time(const model::AutopilotConfiguration& config, int64_t led_for_ns);

// Returns how many more voters can fail without losing quorum.
int64_t failure_tolerance(int64_t voters, int64_t healthy_voters);

}  // namespace drover::server
