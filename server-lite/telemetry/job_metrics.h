// SPDX-License-Identifier: Apache-2.0
// Gauges of job statuses and job summaries. Their cost does not grow with the number of dispatched jobs.
#pragma once

namespace drover::acl {
class Permissions;
}
namespace drover::agentconfig {
class Telemetry;
}
namespace drover::cluster {
class MetricsResponse;
}

namespace drover::server {

struct State;

// Includes summaries only for the namespaces in which `rights` may read jobs.
void write_job_metrics(const State& state, const acl::Permissions& rights,
                       const agentconfig::Telemetry& config, cluster::MetricsResponse& out);

}  // namespace drover::server
