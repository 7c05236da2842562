// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <optional>
#include <string>

#include "proto/model/node.pb.h"

namespace drover::agent {

inline constexpr const char *kGpuMemoryStatistic = "Memory state", *kGpuPercentStatistic = "GPU utilization";

inline std::optional<int64_t> gpu_statistic(const model::DeviceStats& device, const std::string& name) {
    const auto& values = device.stats().attributes();
    const auto found = values.find(name);
    if (found == values.end() || !found->second.has_int_numerator_val()) return std::nullopt;
    return found->second.int_numerator_val();
}

}  // namespace drover::agent
