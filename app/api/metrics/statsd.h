// SPDX-License-Identifier: Apache-2.0
// Encodes successive snapshots of an agent's metrics as statsd or DogStatsD lines. Does no I/O.
#pragma once
#include <string>
#include <unordered_map>
#include <vector>

#include "api/metrics/collect.h"

namespace drover::api {

class StatsdEncoder {
 public:
    // Plain statsd has no labels, so their values are appended to the name. DogStatsD receives them as tags.
    enum class Dialect { Plain, Tagged };
    StatsdEncoder(Dialect dialect, const std::vector<std::string>& tags);

    // Returns a line for each gauge, and for the counter increments and timer samples since the previous
    // call.
    std::string encode(const cluster::MetricsResponse& metrics);

 private:
    struct Series {
        std::string name, tags;
        void append(std::string& lines, double value, std::string_view type) const;
    };
    Series series_of(std::string_view name, const Metric& metric) const;

    Dialect dialect_;
    std::string tags_;
    std::unordered_map<std::string, double> counts_;  // the counters of the previous snapshot
};

}  // namespace drover::api
