// SPDX-License-Identifier: Apache-2.0
// Matches the devices of an allocation with those that the plugins report. A group may have been renamed
// since its devices were allocated, for example because a card of another size was added.
#pragma once
#include <functional>
#include <memory>
#include <vector>

#include "agent/host/device.h"
#include "model/device_model.h"

namespace drover::agent {

using DeviceSources = std::function<std::vector<std::shared_ptr<DeviceSource>>()>;

// A copy of the plugins' latest reports.
class ReportedDevices {
 public:
    struct Entry {
        std::shared_ptr<DeviceSource> source;
        std::shared_ptr<const sdk::DeviceGroup> group;
        const sdk::Device* device = nullptr;  // points into `group`
    };

    explicit ReportedDevices(const DeviceSources& sources);

    const model::DeviceList& list() const { return list_; }
    const Entry* find(const model::DeviceIdentity& held) const;
    // Returns the plugin and group that have the allocated devices, or null. The entry's device is
    // unspecified.
    const Entry* find_group(const model::AllocatedDeviceResource& given) const;

 private:
    model::DeviceList list_;
    std::vector<Entry> devices_;  // in the order of list_
    std::vector<Entry> groups_;
};

// Returns an entry for each of the allocated devices.
std::vector<model::AllocatedDeviceResource> single_devices(const model::AllocatedDeviceResource& given);

}  // namespace drover::agent
