// SPDX-License-Identifier: Apache-2.0
// Assembles an agent's metrics from its server, client and HTTP server, for /v1/metrics and the exporter.
#pragma once
#include <string_view>

#include "ports/metrics.h"
#include "ports/node_port.h"

namespace drover::api {

struct Services;
using Metric = cluster::MetricsResponse::Gauge;

// Returns the request for Cluster.Metrics, whose response complete_metrics() takes.
cluster::MetricsRequest metrics_request(const Services& services, std::string token);

// Adds the agent's own metrics, and applies the `telemetry` block's filter and host label. The client's
// metrics cover `scope`, and the node and namespaces that the servers have authorized in `metrics`. May block
// for seconds.
void complete_metrics(const Services& services, ports::MetricsScope scope, cluster::MetricsResponse& metrics);

// Returns the summary or histogram that a counter belongs to, such as "x" for "x.sum"; otherwise its own
// name.
std::string_view counter_family(const Metric& counter);

}  // namespace drover::api
