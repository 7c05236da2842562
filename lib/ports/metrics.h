// SPDX-License-Identifier: Apache-2.0
// How server, client and API put figures into a MetricsResponse, which has only gauges and counters:
//   a summary `x`     gauges `x` with a label `quantile`, and the counters `x.sum` and `x.count`
//   a histogram `x`   counters `x.bucket` with a label `le`, `x.sum` and `x.count`
#pragma once
#include <map>
#include <string>
#include <string_view>

#include "proto/cluster/cluster.pb.h"

namespace drover::ports {

using MetricLabels = std::map<std::string, std::string>;

// No figure, and never shown: a counter of this name says that the caller may read the jobs of its
// `namespace`, for what the client adds about them.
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
