// SPDX-License-Identifier: Apache-2.0
// What the autopilot's configuration means: which server counts as healthy, which gets a vote, and which
// loses its place. Pure. leader/health.h has the facts, voters.cpp acts.
#pragma once
#include <cstdint>

#include "proto/cluster/operator.pb.h"
#include "proto/model/autopilot.pb.h"

namespace drover::server {

// It is heard of, has heard of this leader a moment ago, and lacks no more of the log than it may.
bool is_healthy(const model::AutopilotConfiguration& config, const cluster::ServerHealth& server,
                const cluster::ServerHealth& leader);

// Whether a failed server that has a vote may lose its place: when enough others have one. How many that are
// says min_quorum or, where it says nothing, bootstrap_expect.
bool may_let_go(const model::AutopilotConfiguration& config, int64_t voters, int64_t bootstrap_expect);

// For how long a server has to be healthy before it gets a vote. A leader that has led for less than that
// could not know: then it is enough that the server has most of the log.
int64_t must_be_stable(const model::AutopilotConfiguration& config, int64_t led_for_ns);

// How many more voters may be lost at any moment.
int64_t failure_tolerance(int64_t voters, int64_t healthy_voters);

}  // namespace drover::server
