// SPDX-License-Identifier: Apache-2.0
// Pushes an agent's metrics to statsd, statsite and DogStatsD at each `collection_interval`.
#pragma once
#include <memory>
#include <string>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::api {

struct Services;

class MetricsExporter {
 public:
    // Returns null if no sink is configured. `token` authorizes Cluster.Metrics. `services` must outlive the
    // result.
    static std::unique_ptr<MetricsExporter> start(const Services& services,
                                                  const agentconfig::AgentConfig& config, std::string token);
    virtual ~MetricsExporter() = default;
};

}  // namespace drover::api
