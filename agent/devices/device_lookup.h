// SPDX-License-Identifier: Apache-2.0
// Matches the devices of an allocation with those that the plugins report. A group may have been renamed
// since its devices were allocated, for example because a card of another size was added.
#pragma once
#include <functional>
#include <memory>
#include <vector>

#include "agent/host/device.h"

namespace drover::model {
class AllocatedDeviceResource;
}  // namespace drover::model

namespace drover::agent {

using DeviceSources = std::function<std::vector<std::shared_ptr<DeviceSource>>()>;

// Returns the plugin that has the allocated devices, or null.
std::shared_ptr<DeviceSource> find_device_source(const DeviceSources& sources,
                                                 const model::AllocatedDeviceResource& given);

// Returns an entry for each of the allocated devices.
std::vector<model::AllocatedDeviceResource> single_devices(const model::AllocatedDeviceResource& given);

// Compares two entries of single_devices().
bool is_same_device(const model::AllocatedDeviceResource& a, const model::AllocatedDeviceResource& b);

}  // namespace drover::agent
