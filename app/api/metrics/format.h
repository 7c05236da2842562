// SPDX-License-Identifier: Apache-2.0
// Formats /v1/metrics as JSON or Prometheus text. lib/ports/metrics.h describes how summaries and histograms
// are encoded.
#pragma once
#include <cstdint>
#include <string>

namespace drover::cluster {
class MetricsResponse;
}

namespace drover::api {

// Counters and samples accumulate from the agent's start, so their rates are averages over `uptime_ns`.
std::string metrics_json(const cluster::MetricsResponse& metrics, int64_t unix_ns, int64_t uptime_ns);
std::string metrics_text(const cluster::MetricsResponse& metrics);

}  // namespace drover::api
