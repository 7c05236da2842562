// SPDX-License-Identifier: Apache-2.0
// Counts task starts, exits and restarts per job since the agent started, from the status updates sent to the
// servers. Thread-safe.
#pragma once
#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "agent/metrics/task_labels.h"
#include "ports/node_port.h"

namespace drover::model {
class Allocation;
}

namespace drover::agent {

class TaskCounts {
 public:
    // Ignores events before `began` (Unix ns). `kept` returns whether an allocation still exists on this
    // node.
    TaskCounts(int64_t began, std::function<bool(const std::string& alloc_id)> kept)
        : began_(began), kept_(std::move(kept)) {}

    void observe(const model::Allocation& alloc, const model::Allocation& report, const TaskLabels& labels);
    void write(const ports::MetricsScope& scope, cluster::MetricsResponse& out);

 private:
    using PerKind = std::array<int64_t, 5>;
    struct Row {
        PerKind counts{};
        int64_t touched = 0;  // monotonic time of the last update
    };
    void prune();

    const int64_t began_;
    const std::function<bool(const std::string&)> kept_;
    std::mutex mutex_;
    std::map<ports::MetricLabels, Row> rows_;
    // The time of the last event of each kind, by allocation and task.
    std::map<std::string, std::map<std::string, PerKind>> seen_;
    size_t prune_at_ = 0;  // prune when seen_ reaches this size
};

}  // namespace drover::agent
