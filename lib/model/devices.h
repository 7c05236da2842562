// SPDX-License-Identifier: Apache-2.0
// Parses device memory sizes, and reports which allocations use each device.
#pragma once
#include <optional>
#include <string_view>
#include <vector>

#include "proto/model/device_use.pb.h"
#include "proto/model/model.pb.h"

namespace drover::model {

// Converts "10 GiB" or "1.5GB" to MiB, rounding up. Returns nullopt unless it is a positive size.
std::optional<int64_t> size_in_mib(std::string_view text);

// Lists the node's devices in order, each with the allocations that hold it.
std::vector<DeviceUse> device_uses(const Node& node, const std::vector<Allocation>& allocs);

}  // namespace drover::model
