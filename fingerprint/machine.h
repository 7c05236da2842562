// SPDX-License-Identifier: Apache-2.0
// Reads the hardware topology with hwloc. To simulate another machine, set the environment variable
// HWLOC_XMLFILE or HWLOC_SYNTHETIC.
#pragma once
#include <optional>
#include <vector>

#include "base/result.h"
#include "proto/model/node.pb.h"

namespace drover::fingerprint {

struct LogicalCpu {
    uint32_t id = 0;
    uint32_t socket = 0;
    uint32_t numa = 0;
    uint32_t physical = 0;       // the lowest CPU ID on the same physical core
    std::optional<uint32_t> l3;  // the lowest CPU ID that shares the L3 cache
    bool efficient = false;      // an efficiency core of a hybrid processor
    bool allowed = true;         // included in the host's or container's cpuset
    uint64_t base_mhz = 0;
    uint64_t max_mhz = 0;
    uint64_t mhz() const { return max_mhz > base_mhz && base_mhz == 0 ? max_mhz : base_mhz; }
};

struct Machine {
    std::vector<LogicalCpu> cores;  // sorted by ID
    std::vector<uint32_t> numa_nodes;
    std::vector<std::vector<uint32_t>> distances;  // empty if the firmware reports no NUMA distances
    std::vector<int64_t> memory_mb;                // per NUMA node; 0 if the cpuset excludes the node
    std::vector<model::NodePciDevice> pci;
};

Result<Machine> read_machine();

}  // namespace drover::fingerprint
