// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/disk_eviction.h"

namespace drover::agent {
namespace {

// An allocation has the same fraction of the inodes as of the bytes.
uint64_t disk_share(const DiskShortage& shortage, const AllocRunner::DiskUse& use) {
    if (!shortage.of_inodes) return use.size_bytes;
    const auto& space = shortage.space;
    if (use.size_bytes >= space.bytes.total) return space.inodes.total;
    return static_cast<uint64_t>(static_cast<double>(use.size_bytes) *
                                 static_cast<double>(space.inodes.total) /
                                 static_cast<double>(space.bytes.total));
}

uint64_t evictable_excess(const DiskShortage& shortage, const AllocRunner::DiskUse& use) {
    const uint64_t used = shortage.amount(use.directory + use.drivers), share = disk_share(shortage, use);
    if (use.isolation != Isolation::Baseline || used <= share) return 0;
    return std::min(used - share, shortage.amount(shortage.part_of(use)));
}

std::string eviction_reason(const DiskShortage& shortage, const AllocRunner::DiskUse& use) {
    const auto used = use.directory + use.drivers;
    if (shortage.of_inodes)
        return fmt::format(
            "Evicted: the node's disk is nearly out of inodes, and the allocation has {} files where its {} "
            "MB allow {}; raise ephemeral_disk.size",
            used.inodes, use.size_bytes >> 20, disk_share(shortage, use));
    return fmt::format(
        "Evicted: the node's disk is nearly full, and the allocation uses {} MB of its {} MB; raise "
        "ephemeral_disk.size",
        used.bytes >> 20, use.size_bytes >> 20);
}

}  // namespace

std::optional<DiskEviction> choose_eviction(const DiskShortage& shortage, const DiskUses& uses) {
    const auto excess = [&](const auto& use) { return evictable_excess(shortage, use); };
    uint64_t total = 0;
    for (const auto& use : uses) total += excess(use);
    // The second bound stops an allocation that keeps growing on a disk which was already short.
    const auto& supply = shortage.supply();
    if (total == 0 || total < std::min(supply.missing(kRecoveryMargin), supply.threshold / 2))
        return std::nullopt;
    const auto& worst = *std::ranges::max_element(uses, {}, excess);
    return DiskEviction{worst.alloc_id, eviction_reason(shortage, worst)};
}

}  // namespace drover::agent
