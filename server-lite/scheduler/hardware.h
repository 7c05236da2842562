// SPDX-License-Identifier: Apache-2.0
// Hardware: a node's cores and devices with their places in its topology, as small arrays. The roster makes
// it once for each version of a node. Pure.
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
        std::string key;  // in NodeUsage::devices
        const model::NodeDevice* about;
        int link, numa, pci_switch;  // the same number for those that hang together so
    };
    struct Group {
        const model::NodeDeviceResource* about;
        size_t first, end;  // in `devices`
        int64_t memory_mb;  // of each; 0: unknown
        bool whole_cards;   // no MIG instances
    };
    struct NumaNode {
        int id;
        int64_t memory_mb;  // kUnknown where the machine has only this one
    };
    std::vector<Core> cores;  // those that tasks may reserve, by id
    std::vector<Device> devices;
    std::vector<Group> groups;
    std::vector<NumaNode> numa_nodes;  // never empty

    // What is left of each device, in parts: nothing of one that is unhealthy, or whose card is held under an
    // id that the node has no more (it was divided anew under a task).
    std::vector<int64_t> free_parts(const NodeUsage& usage) const;
    bool has_memory(int numa, int64_t memory_mb, const NodeUsage& usage) const;
};

// It points into the node.
Hardware hardware_of(const model::Node& node);
int64_t device_memory_mb(const model::NodeDeviceResource& group);  // 0: unknown

}  // namespace drover::server
