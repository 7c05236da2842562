// SPDX-License-Identifier: Apache-2.0
// The client's part of /v1/metrics: host, devices, plugins, log backlog and task resource usage. Everything
// except the task counters is measured at scrape time. Thread-safe.
#pragma once
#include <atomic>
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
        PluginHost& plugins;
        const DeviceManager& devices;
        LogdClient* logd;
    };
    NodeMetrics(Sources sources, const agentconfig::Telemetry& config, const model::Node& node,
                const std::string& alloc_root);

    // Updates the task counters from an allocation's status report. Call it on that allocation's strand.
    void reported(const model::Allocation& report);
    // Writes the metrics to `out`. Waits up to three seconds for the task drivers, so do not call it on the
    // agent's own threads.
    void write(const ports::MetricsScope& scope, cluster::MetricsResponse& out);
    // Stops using the LogdClient. Call it before destroying that client, since the API may still request
    // metrics afterwards.
    void detach_logd();

 private:
    using LogStreams = std::vector<LogStreamStatus>;
    Result<LogStreams> log_streams();
    void write_host(cluster::MetricsResponse& out);
    void write_plugins(cluster::MetricsResponse& out);
    void write_images(cluster::MetricsResponse& out);
    void write_logs(const LogStreams& streams, cluster::MetricsResponse& out) const;
    void write_allocs(const ports::MetricsScope& scope, const LogStreams& streams,
                      cluster::MetricsResponse& out) const;

    Sources sources_;
    const bool host_, allocs_;  // whether to publish host and allocation metrics
    const std::map<std::string, std::string> labels_;
    const TaskLabels task_labels_;
    const double core_mhz_;
    HostStatsProbe probe_;  // not shared, so that percentages cover the time since the last scrape
    TaskCounts counts_;
    std::atomic<int64_t> images_paused_until_ = 0;  // keeps calls to a stalled driver from accumulating
    std::mutex logd_mutex_;                         // guards sources_.logd
    std::mutex mutex_;
    // The executables of the plugins that were already running when this agent started. For these plugins,
    // even the first launch by this agent counts as a restart in the metrics.
    std::set<std::string> reattached_;
};

}  // namespace drover::agent
