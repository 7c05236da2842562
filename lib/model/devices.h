// SPDX-License-Identifier: Apache-2.0
// Sizes of devices' memory, and who holds which device. Pure.
#pragma once
#include <optional>
#include <string_view>
#include <vector>

#include "proto/model/device_use.pb.h"
#include "proto/model/model.pb.h"

namespace drover::model {

// "10 GiB", "1.5GB" in MiB, rounded up. Empty: no size, or none above 0.
std::optional<int64_t> size_in_mib(std::string_view text);

// Every device of the node in its order, with those of `allocs` that hold it.
std::vector<DeviceUse> device_uses(const Node& node, const std::vector<Allocation>& allocs);

}  // namespace drover::model
