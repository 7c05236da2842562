// SPDX-License-Identifier: Apache-2.0
// Samples the node's CPU, memory and GPU use for a heartbeat. It touches no disk and calls no plugin, so it
// cannot delay the heartbeat. Not thread-safe.
#pragma once
#include <vector>

#include "agent/metrics/host_stats.h"
#include "proto/model/agent_report.pb.h"

namespace drover::model {
class DeviceGroupStats;
}

namespace drover::agent {

class UsageReporter {
 public:
    explicit UsageReporter(double mhz_per_core);
    model::NodeReport sample(const std::vector<model::DeviceGroupStats>& devices, int64_t mono_ns);

 private:
    HostStatsProbe probe_;
    std::map<std::string, int64_t> idle_since_;  // by GPU ID
};

}  // namespace drover::agent
