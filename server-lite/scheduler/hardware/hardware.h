// SPDX-License-Identifier: Apache-2.0
// A node's cores and devices with their topology, as small arrays. NodeCache builds it once per version of a
// node. Pure.
#pragma once
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server-lite/scheduler/hardware/valid_sets.h"
#include "server-lite/state/state.h"

namespace drover::server {

struct Hardware {
    static constexpr int kUnknown = -1;
    struct Core {
        uint32_t id, physical;
        int numa, l3;
        bool fast;
    };
    struct Device {
        std::string key;       // key in NodeUsage::devices
        uint64_t cluster_key;  // see gpu_key()
        const model::NodeDevice* info;
        int link, numa, pci_switch;  // equal for devices that share that link group, NUMA node or switch
        // The number of direct links to each of `devices`. If it is empty, the device is directly linked to
        // its whole link group.
        std::vector<uint8_t> links = {};
        std::vector<size_t> relatives = {};  // its parent or its parts, where the node lists them
        bool usable = false;                 // it is healthy, and so are its relatives
        bool resetting = false;              // it, or one of its relatives
        bool shared_between_namespaces = false;
        bool lacks_cdi = false;  // no CDI specification covers it
    };
    struct Group {
        const model::NodeDeviceResource* info;
        size_t first, end;  // index range in `devices`
        int64_t memory_mb;  // per device; 0 if unknown
        bool whole_cards;   // see model::is_last_resort()
        bool accelerator;
        size_t model_hash;  // equal for groups with the same name, attributes and sharing settings
        const model::NodeDeviceResource* parents = nullptr;  // see model::parent_group()
        std::optional<ValidSets> valid_sets = {};

        // Parts are left out where their parents count, since both are the same capacity.
        bool is_accelerator_capacity() const { return accelerator && parents == nullptr; }
    };
    struct NumaNode {
        int id;
        int64_t memory_mb;  // kUnknown if the machine has one NUMA node
    };
    std::vector<Core> cores;  // the reservable cores, sorted by ID
    std::vector<Device> devices;
    std::vector<Group> groups;
    std::vector<NumaNode> numa_nodes;  // never empty
    size_t accelerators = 0;           // see is_accelerator_capacity()
    size_t layout_hash = 0;            // equal for nodes whose devices agree in model, state and topology
    bool has_relatives = false, has_valid_sets = false, has_resetting = false;
    bool has_cdi_gaps = false;  // some device lacks CDI
    const model::Node* node = nullptr;

    // Returns the index of an entry of NodeUsage::devices, also if its group has been renamed.
    std::optional<size_t> find(const std::string& key, const HeldDevice& held) const;
    // Returns each device's free share, out of kDeviceParts. It is 0 if the device is not usable, or if a
    // task holds one of its relatives, or a device on its card that the node no longer lists.
    std::vector<int64_t> free_parts(const NodeUsage& usage) const;
    // Takes `parts` of a device from the result of free_parts().
    void take(size_t device, int64_t parts, std::span<int64_t> free) const;
    bool has_memory(int numa, int64_t memory_mb, const NodeUsage& usage) const;
    // Returns true if the node has devices that lack CDI, and the task cannot use those.
    bool restricts_to_cdi(const model::Task& task) const;
    // Caches free_parts() for a stored usage, since most nodes do not change between evaluations. Not
    // thread-safe: each thread has its own NodeCache.
    void cache_free_parts(const UsagePtr& usage) const;

 private:
    mutable UsagePtr cached_usage_;
    mutable std::vector<int64_t> cached_parts_;
};

// The result points into `node`.
Hardware hardware_of(const model::Node& node);
int64_t device_memory_mb(const model::NodeDeviceResource& group);  // 0: unknown

}  // namespace drover::server
