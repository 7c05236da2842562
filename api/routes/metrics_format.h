// SPDX-License-Identifier: Apache-2.0
// Figures as the two texts of /v1/metrics. lib/ports/metrics.h says how summaries and histograms are told
// from gauges and counters. Pure.
#pragma once
#include <cstdint>
#include <string>

namespace drover::cluster {
class MetricsResponse;
}

namespace drover::api {

// Each figure gets the label `host`.
std::string metrics_json(const cluster::MetricsResponse& metrics, const std::string& host, int64_t unix_ns);
std::string metrics_text(const cluster::MetricsResponse& metrics, const std::string& host);

}  // namespace drover::api
