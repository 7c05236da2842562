// SPDX-License-Identifier: Apache-2.0
// Connects the ClusterHealth service with the metrics.
#pragma once
#include <functional>

#include "server-lite/telemetry/job_metrics.h"

namespace drover::server {

// On the leader, adds a gauge for each problem that the permissions allow to see.
using ProblemMetrics = std::function<void(const acl::Permissions&, cluster::MetricsResponse&)>;

}  // namespace drover::server
