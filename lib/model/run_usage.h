// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <algorithm>

#include "proto/model/run_usage.pb.h"

namespace drover::model {

// Adds the use of another task, attempt or period. Negative figures count as zero, and sums saturate.
inline void add_run_usage(RunUsage& total, const RunUsage& more) {
    constexpr int kGpusMax = 64;
    const auto sum = [](int64_t a, int64_t b) { return a + std::clamp<int64_t>(b, 0, INT64_MAX - a); };
    total.set_memory_kills(sum(total.memory_kills(), more.memory_kills()));
    total.set_peak_memory_mb(std::max(total.peak_memory_mb(), more.peak_memory_mb()));
    total.set_cpu_time(sum(total.cpu_time(), more.cpu_time()));
    auto& gpus = *total.mutable_gpus();
    for (const auto& gpu : more.gpus()) {
        const auto found = std::ranges::find(gpus, gpu.id(), &RunGPUUsage::id);
        if (found == gpus.end() && gpus.size() >= kGpusMax) continue;
        auto& known = found == gpus.end() ? *gpus.Add() : *found;
        known.set_id(gpu.id());
        known.set_peak_memory_mb(std::max(known.peak_memory_mb(), gpu.peak_memory_mb()));
        known.set_samples(sum(known.samples(), gpu.samples()));
        if (gpu.samples() <= 0) continue;
        const double change = (gpu.mean_utilization() - known.mean_utilization()) *
                              static_cast<double>(gpu.samples()) / static_cast<double>(known.samples());
        known.set_mean_utilization(known.mean_utilization() + change);
    }
}

}  // namespace drover::model
