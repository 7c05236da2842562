// SPDX-License-Identifier: Apache-2.0
// DeviceManager: all device plugins of this node as one: what the node has, what a task needs to use what it was
// given, how the devices are doing. Made by agent.cpp over the plugin host's sources. It holds no state of its own,
// so there is nothing to lose in a crash.
//
// Threads: any. reserve() blocks for up to kReserveWaitNs and the plugin's answer (limits.h call_ns).
#pragma once
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "agent/devices/device_lookup.h"
#include "base/result.h"

namespace drover::model {
class AllocatedDeviceResource;
class DeviceGroupStats;
class Node;
}  // namespace drover::model

namespace drover::agent {

class DeviceClaims;

// The detail of an error of reserve() that an unhealthy device has caused.
struct UnhealthyDevice {};

class DeviceManager {
 public:
    using Sources = DeviceSources;
    explicit DeviceManager(Sources sources, int64_t reserve_wait_ns = 5'000'000'000);
    // Also shows and clears the failed releases of `claims`.
    DeviceManager(Sources sources, DeviceClaims& claims);

    // Replaces NodeResources.Devices: groups in the order vendor, type, name, each with its instances, attributes,
    // health and locality. Of two plugins with the same group the first by name counts, and the log says so.
    void apply(model::Node& node) const;

    // For one request of a task, of which `task` has only the names. A plugin that is just starting is waited
    // for. Errors: NotFound, no plugin has this group; Unavailable; the plugin's own.
    Result<sdk::DeviceReservation> reserve(const model::AllocatedDeviceResource& wanted,
                                           const sdk::DeviceClaim& task = {}) const;

    ReportedDevices reported() const { return ReportedDevices(sources_); }

    // Why a task cannot go on with these devices: their plugin calls one unhealthy, or its card was divided
    // anew. Empty when it can, and while nobody knows: the death of a plugin is no reason to end a task.
    std::string trouble(const model::AllocatedDeviceResource& given) const;

    // Abandons the device's failed releases, asks its plugin to forget a recorded fault, and waits for that.
    Status clear_fault(const std::string& device_id) const;

    // The newest figures of all devices, and of those given to a task. Of a shared one the summary is what
    // the task's own processes use, where the plugin tells that.
    std::vector<model::DeviceGroupStats> stats() const;
    std::vector<model::DeviceGroupStats> stats(
        const std::vector<const model::AllocatedDeviceResource*>& given, const std::string& alloc_id,
        const std::string& task) const;

 private:
    Result<sdk::DeviceClaim> claim_for(const ReportedDevices::Entry& owner,
                                       const model::AllocatedDeviceResource& wanted,
                                       sdk::DeviceClaim task) const;

    const Sources sources_;
    const int64_t reserve_wait_ns_;
    DeviceClaims* claims_ = nullptr;
};

}  // namespace drover::agent
