// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/usage_reporter.h"

#include <optional>

#include "model/device_model.h"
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
        if (!model::is_accelerator(group)) continue;
        for (const auto& [id, device] : group.instance_stats()) {
            auto& gpu = *report.add_gpus();
            gpu.set_id(id);
            gpu.set_group(model::group_name(group));
            const auto usage = model::usage_of(device);
            if (usage.has_memory_mb()) gpu.set_memory_mb(usage.memory_mb());
            if (usage.has_percent()) gpu.set_percent(usage.percent());
            if (!gpu.has_percent() || gpu.percent() >= kGpuBusyPercentMin) continue;
            const auto key = gpu.group() + "/" + id;
            still_idle[key] = idle_since_.try_emplace(key, mono_ns).first->second;
            gpu.set_idle_ns(mono_ns - still_idle[key]);
        }
    }
    idle_since_ = std::move(still_idle);
    return report;
}

}  // namespace drover::agent
