// SPDX-License-Identifier: Apache-2.0
// TaskCounts: how often the tasks of each job have started, ended and been restarted under this agent. It
// learns that from the reports on their way to the servers. Thread-safe.
#pragma once
#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "ports/node_port.h"

namespace drover::model {
class Allocation;
}

namespace drover::agent {

class TaskCounts {
 public:
    // What happened before `began` (unix ns) was the earlier agent's to count. `kept` says whether an
    // allocation may still report.
    TaskCounts(int64_t began, std::function<bool(const std::string& alloc_id)> kept)
        : began_(began), kept_(std::move(kept)) {}

    void see(const model::Allocation& alloc, const model::Allocation& report);
    void write(const ports::MetricsSight& sight, cluster::MetricsResponse& out);

 private:
    using PerKind = std::array<int64_t, 5>;
    struct Row {
        PerKind counts{};
        int64_t touched = 0;  // monotonic
    };
    void forget_some();

    const int64_t began_;
    const std::function<bool(const std::string&)> kept_;
    std::mutex mutex_;
    std::map<std::array<std::string, 4>, Row> rows_;  // by namespace, job, group and task
    std::map<std::string, std::map<std::string, PerKind>>
        seen_;              // by allocation and task: when each was last
    size_t forget_at_ = 0;  // a size of seen_
};

}  // namespace drover::agent
