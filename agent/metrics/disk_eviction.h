// SPDX-License-Identifier: Apache-2.0
// Decides which allocation is evicted from a nearly full disk. No I/O.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/alloc/alloc_runner.h"
#include "base/disk_space.h"

namespace drover::agent {

using DiskUses = std::vector<AllocRunner::DiskUse>;

// A shortage ends at this multiple of its threshold, which keeps the node from flapping.
inline constexpr double kRecoveryMargin = 1.2;

// One resource of one file system that is below its threshold.
struct DiskShortage {
    DiskSpace space;
    bool of_inodes = false;
    bool holds_allocations = true;  // otherwise, only what the drivers store can be on it
    uint64_t device = 0;

    const DiskSupply& supply() const { return of_inodes ? space.inodes : space.bytes; }
    uint64_t amount(FileUsage usage) const { return of_inodes ? usage.inodes : usage.bytes; }
    FileUsage part_of(const AllocRunner::DiskUse& use) const {
        return holds_allocations ? use.directory + use.drivers : use.drivers;
    }
};

struct DiskEviction {
    std::string alloc_id, reason;
};

// Returns the baseline allocation that is furthest above its share of the short resource, if the excess of
// such allocations accounts for the shortage.
std::optional<DiskEviction> choose_eviction(const DiskShortage& shortage, const DiskUses& uses);

}  // namespace drover::agent
