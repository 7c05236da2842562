// SPDX-License-Identifier: Apache-2.0
// Knows which allocations hold the node's accelerators, and compares that with the use of their memory.
// Thread-safe.
#pragma once
#include <mutex>
#include <set>

#include "agent/devices/device_manager.h"
#include "proto/model/allocation.pb.h"

namespace drover::agent {

class AcceleratorMonitor {
 public:
    explicit AcceleratorMonitor(const DeviceManager& devices) : devices_(devices) {}

    void add(const model::Allocation& alloc);
    void remove(const std::string& alloc_id);
    std::vector<std::string> holders() const;                           // allocation IDs
    std::vector<std::string> free_gpus(const model::Node& node) const;  // healthy, and of the type gpu

    // Looks for free GPUs whose memory stays mostly taken. Returns true if the effect of apply() has changed.
    bool find_occupied(const model::Node& node);
    // Marks those GPUs as unhealthy.
    void apply(model::Node& node) const;
    // Returns an event for each task that uses more than its share for the first time. Reads /proc.
    std::vector<sdk::TaskEvent> find_overuse();

 private:
    struct Holding {
        std::string alloc_id, task;
        model::AllocatedDeviceResource given;
        bool warned = false;
    };
    // Also true if a task holds the device's parent or one of its parts. Needs the mutex.
    bool is_held(const model::DeviceList& listed, const model::DeviceIdentity& device) const;

    const DeviceManager& devices_;
    mutable std::mutex mutex_;
    std::vector<std::shared_ptr<Holding>> holdings_;
    using DeviceKey = std::pair<std::string, std::string>;  // group name and ID
    std::map<DeviceKey, int> taken_samples_;                // consecutive ones
    std::set<DeviceKey> occupied_;
};

}  // namespace drover::agent
