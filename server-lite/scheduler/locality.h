// SPDX-License-Identifier: Apache-2.0
// Which of a node's free cores, and which of its free devices, belong together best. Both take the smallest
// place that is enough, and so leave the large ones for large requests. Pure.
#pragma once
#include "server-lite/scheduler/hardware.h"

namespace drover::server {

// `count` of `free`, which has enough: under one L3 cache, else on one NUMA node (`near`, if that will do),
// fast ones before slow ones, and whole physical cores before halves.
std::vector<uint32_t> choose_cores(const Hardware& hardware, std::vector<Hardware::Core> free, size_t count,
                                   int near);

// Keeps `count` of `candidates` (places in Hardware::devices; there are enough). Tells how well they hang
// together, from 1 (NVLink on one NUMA node) over one PCI switch and one NUMA node to 0.
double choose_devices(const Hardware& hardware, const std::vector<int64_t>& free_parts,
                      std::vector<size_t>& candidates, size_t count);

}  // namespace drover::server
