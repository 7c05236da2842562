// SPDX-License-Identifier: Apache-2.0
// Helpers to fill a MetricsResponse. That message has only gauges and counters, so other metric types are
// encoded with them:
// - A summary `x` becomes gauges `x` with a `quantile` label, and the counters `x.sum` and `x.count`.
// - A histogram `x` becomes counters `x.bucket` with an `le` label, and the counters `x.sum` and `x.count`.
#pragma once
#include <map>
#include <string>
#include <string_view>

#include "proto/cluster/cluster.pb.h"

namespace drover::ports {

using MetricLabels = std::map<std::string, std::string>;

// Name of an internal counter that the servers add for each namespace in which the caller may read jobs. The
// HTTP API uses these counters to filter the client's metrics, and removes them from the response.
inline constexpr std::string_view kReadableNamespace = "readable_namespace";

inline void fill_metric(cluster::MetricsResponse::Gauge& metric, std::string_view name,
                        const MetricLabels& labels, double value) {
    metric.set_name(std::string(name));
    metric.mutable_labels()->insert(labels.begin(), labels.end());
    metric.set_value(value);
}

template <class Number>
void add_gauge(cluster::MetricsResponse& out, std::string_view name, const MetricLabels& labels,
               Number value) {
    fill_metric(*out.add_gauges(), name, labels, static_cast<double>(value));
}

template <class Number>
void add_counter(cluster::MetricsResponse& out, std::string_view name, const MetricLabels& labels,
                 Number value) {
    fill_metric(*out.add_counters(), name, labels, static_cast<double>(value));
}

inline MetricLabels with_label(MetricLabels labels, const std::string& name, std::string value) {
    labels[name] = std::move(value);
    return labels;
}

}  // namespace drover::ports
