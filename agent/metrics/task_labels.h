// SPDX-License-Identifier: Apache-2.0
// The labels of a task's metrics.
#pragma once
#include <set>
#include <string>

#include "ports/metrics.h"

namespace drover::agentconfig {
class Telemetry;
}

namespace drover::agent {

class TaskLabels {
 public:
    explicit TaskLabels(const agentconfig::Telemetry& config);

    // Returns `namespace`, `job`, `task_group`, `task` and, if configured, the task's metadata.
    ports::MetricLabels of(const model::Allocation& alloc, const std::string& task) const;

 private:
    bool with_meta_;
    std::set<std::string> allowed_keys_;  // empty: all
};

}  // namespace drover::agent
