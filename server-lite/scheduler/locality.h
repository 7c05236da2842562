// SPDX-License-Identifier: Apache-2.0
// Picks free cores and devices that are close together in the topology. Both functions take the smallest
// domain that suffices, which leaves large ones for large requests. Pure.
#pragma once
#include "server-lite/scheduler/hardware.h"

namespace drover::server {

// Picks `count` cores from `free`, which must have enough. Prefers NUMA node `near`, fast cores, whole
// physical cores, and then a single L3 cache or NUMA node.
std::vector<uint32_t> choose_cores(const Hardware& hardware, std::vector<Hardware::Core> free, size_t count,
                                   int near);

// Picks `count` devices that are close together, and removes the others from `candidates`, which must hold at
// least `count` indexes into Hardware::devices. Returns a locality score, from 1 for devices connected by
// NVLink within one NUMA node down to 0 for devices that share no link, PCI switch or NUMA node.
double choose_devices(const Hardware& hardware, const std::vector<int64_t>& free_parts,
                      std::vector<size_t>& candidates, size_t count);

}  // namespace drover::server
