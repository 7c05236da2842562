// SPDX-License-Identifier: Apache-2.0
// NodeMetrics: what a client adds to /v1/metrics: the machine, its devices and plugins, the output that waits
// for logd, and what each task uses. All but the counts of tasks is measured when somebody asks. Thread-safe.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "agent/metrics/host_stats.h"
#include "agent/metrics/task_counts.h"

namespace drover::agentconfig {
class Telemetry;
}

namespace drover::agent {

class AllocRegistry;
class DeviceManager;
class LogdClient;
class PluginHost;
struct LogStreamStatus;

class NodeMetrics {
 public:
    struct Sources {
        const AllocRegistry& registry;
        const PluginHost& plugins;
        const DeviceManager& devices;
        LogdClient* logd;
    };
    NodeMetrics(Sources sources, const agentconfig::Telemetry& config, const model::Node& node,
                const std::string& alloc_root);

    void reported(const model::Allocation& report);  // on the strand of its runner
    // Waits for the drivers, three seconds at most: not for the agent's own threads.
    void write(const ports::MetricsSight& sight, cluster::MetricsResponse& out);
    void forget_logd();  // before it goes: the API may outlast it

 private:
    using LogStreams = std::vector<LogStreamStatus>;
    Result<LogStreams> log_streams();
    void write_host(cluster::MetricsResponse& out);
    void write_plugins(cluster::MetricsResponse& out);
    void write_logs(const LogStreams& streams, cluster::MetricsResponse& out) const;
    void write_allocs(const ports::MetricsSight& sight, const LogStreams& streams,
                      cluster::MetricsResponse& out) const;

    Sources sources_;
    const bool host_, allocs_;  // whether they are published
    const std::map<std::string, std::string> labels_;
    const double core_mhz_;
    HostStatsProbe probe_;  // its own, so that percentages are those since the last scrape
    TaskCounts counts_;
    std::mutex logd_mutex_;  // of sources_.logd
    std::mutex mutex_;
    std::set<std::string>
        taken_over_;  // files of plugins that ran before this agent: each launch is a restart
};

}  // namespace drover::agent
