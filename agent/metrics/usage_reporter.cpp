// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/usage_reporter.h"

#include <optional>

#include "agent/devices/gpu_statistic.h"
#include "proto/model/node.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kGpuBusyPercentMin = 5;

}  // namespace

UsageReporter::UsageReporter(double mhz_per_core) : probe_("", mhz_per_core) {
    static_cast<void>(probe_.read_cpu_and_memory());  // or the first sample would cover the time since boot
}

model::NodeReport UsageReporter::sample(const std::vector<model::DeviceGroupStats>& devices,
                                        int64_t mono_ns) {
    model::NodeReport report;
    if (const auto host = probe_.read_cpu_and_memory()) {
        report.set_cpu_mhz(static_cast<int64_t>(host->cpu_ticks_consumed()));
        report.set_memory_mb(static_cast<int64_t>(host->memory().used() >> 20));
    }
    std::map<std::string, int64_t> still_idle;
    for (const auto& group : devices) {
        if (group.type() != "gpu") continue;
        for (const auto& [id, device] : group.instance_stats()) {
            auto& gpu = *report.add_gpus();
            gpu.set_id(id);
            if (const auto memory = gpu_statistic(device, kGpuMemoryStatistic)) gpu.set_memory_mb(*memory);
            if (const auto percent = gpu_statistic(device, kGpuPercentStatistic)) gpu.set_percent(*percent);
            if (!gpu.has_percent() || gpu.percent() >= kGpuBusyPercentMin) continue;
            still_idle[id] = idle_since_.try_emplace(id, mono_ns).first->second;
            gpu.set_idle_ns(mono_ns - still_idle[id]);
        }
    }
    idle_since_ = std::move(still_idle);
    return report;
}

}  // namespace drover::agent
