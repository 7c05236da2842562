// SPDX-License-Identifier: Apache-2.0
// Picks free cores and devices that are close together in the topology. Takes the smallest
// domain that suffices, which leaves large ones for large requests. Pure.
#pragma once
#include "server-lite/scheduler/hardware/hardware.h"

namespace drover::server {

// Picks `count` cores from `free`, which must have enough. Prefers NUMA node `near`, fast cores, whole
// physical cores, and then a single L3 cache or NUMA node.
std::vector<uint32_t> choose_cores(const Hardware& hardware, std::vector<Hardware::Core> free, size_t count,
                                   int near);

// Reduces the free `candidates` of one group to those from which `count` may be picked: a valid set, ready
// devices if they suffice, and parts of as few parents as possible. Returns false if the request does not
// fit.
bool keep_eligible_devices(const Hardware& hardware, const Hardware::Group& group,
                           const std::vector<int64_t>& free_parts, std::vector<size_t>& candidates,
                           size_t count);

// Picks `count` devices that are close together, and removes the others from `candidates`, which must hold at
// least `count` indexes into Hardware::devices. Returns a locality score, from 1 for devices with direct
// NVLinks within one NUMA node down to 0 for devices that share no link, PCI switch or NUMA node.
double choose_devices(const Hardware& hardware, const std::vector<int64_t>& free_parts,
                      std::vector<size_t>& candidates, size_t count);

// Like choose_devices(), but gives as many of `others` as possible a picked device nearby.
void choose_devices_near(const Hardware& hardware, const std::vector<int64_t>& free_parts,
                         const std::vector<size_t>& others, std::vector<size_t>& candidates, size_t count);

// Returns how close each device in one set is to the nearest in the other, on average: 1 for the same PCI
// switch, 0.4 for the same NUMA node, otherwise 0.
double device_proximity(const Hardware& hardware, const std::vector<size_t>& some,
                        const std::vector<size_t>& others);

// A PCI switch, a NUMA node, or by default the whole machine.
struct DeviceDomain {
    int Hardware::Device::*level = nullptr;
    int id = Hardware::kUnknown;
    bool operator==(const DeviceDomain&) const = default;
};

// Returns the PCI switches, and then the NUMA nodes, that have free devices of more than one group.
std::vector<DeviceDomain> mixed_domains(const Hardware& hardware, const std::vector<int64_t>& free_parts);

// Removes the candidates outside `domain`, unless fewer than `count` would remain.
void prefer_domain(const Hardware& hardware, const DeviceDomain& domain, std::vector<size_t>& candidates,
                   size_t count);

}  // namespace drover::server
