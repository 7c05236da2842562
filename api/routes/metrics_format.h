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

// Both functions add the label `host` to every metric.
std::string metrics_json(const cluster::MetricsResponse& metrics, const std::string& host, int64_t unix_ns);
std::string metrics_text(const cluster::MetricsResponse& metrics, const std::string& host);

}  // namespace drover::api
