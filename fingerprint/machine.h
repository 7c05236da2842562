// SPDX-License-Identifier: Apache-2.0
// The machine as hwloc sees it. HWLOC_XMLFILE or HWLOC_SYNTHETIC in the environment make it see another.
#pragma once
#include <optional>
#include <vector>

#include "base/result.h"
#include "proto/model/node.pb.h"

namespace drover::fingerprint {

struct Core {
    uint32_t id = 0;
    uint32_t socket = 0;
    uint32_t numa = 0;
    uint32_t physical = 0;       // the lowest id among the threads of its physical core
    std::optional<uint32_t> l3;  // and among those that share its L3 cache
    bool efficient = false;      // an efficiency core of a hybrid processor
    bool allowed = true;         // by the cpuset this machine (or container) has
    uint64_t base_mhz = 0;
    uint64_t max_mhz = 0;
    uint64_t mhz() const { return max_mhz > base_mhz && base_mhz == 0 ? max_mhz : base_mhz; }
};

struct Machine {
    std::vector<Core> cores;  // by id
    std::vector<uint32_t> numa_nodes;
    std::vector<std::vector<uint32_t>> distances;  // empty: the firmware does not tell
    std::vector<int64_t> memory_mb;                // of each NUMA node; 0 where the cpuset forbids it
    std::vector<model::NodePciDevice> pci;
};

Result<Machine> read_machine();

}  // namespace drover::fingerprint
