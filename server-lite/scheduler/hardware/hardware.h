// SPDX-License-Identifier: Apache-2.0
// A node's cores and devices with their topology, as small arrays. NodeCache builds it once per version of a
// node. Pure.
#pragma once
#include <string>
#include <vector>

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
    };
    struct Group {
        const model::NodeDeviceResource* info;
        size_t first, end;  // index range in `devices`
        int64_t memory_mb;  // per device; 0 if unknown
        bool whole_cards;   // false for MIG instances
        bool gpu;
        size_t model_hash;  // equal for groups with the same name, attributes and sharing settings
    };
    struct NumaNode {
        int id;
        int64_t memory_mb;  // kUnknown if the machine has one NUMA node
    };
    std::vector<Core> cores;  // the reservable cores, sorted by ID
    std::vector<Device> devices;
    std::vector<Group> groups;
    std::vector<NumaNode> numa_nodes;  // never empty
    size_t gpus = 0;                   // the number of devices that are GPUs
    size_t layout_hash = 0;            // equal for nodes whose devices agree in model, health and topology

    // Returns each device's free share, out of kDeviceParts. It is 0 if the device is unhealthy, or if a task
    // holds its card under an ID that the node no longer reports because the card was repartitioned.
    std::vector<int64_t> free_parts(const NodeUsage& usage) const;
    bool has_memory(int numa, int64_t memory_mb, const NodeUsage& usage) const;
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
