// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/disk_eviction.h"

#include <gtest/gtest.h>

#include <random>

namespace drover::agent {
namespace {

// Has one inode for every ten bytes, and nothing left of either.
constexpr DiskSpace kFullDisk{.bytes = {20'000, 0, 1000}, .inodes = {2000, 0, 100}};

AllocRunner::DiskUse using_disk(std::string id, FileUsage used, uint64_t size,
                                Isolation level = Isolation::Baseline) {
    return {std::move(id), used, {}, size, level};
}

std::string victim_of(const DiskShortage& shortage, const DiskUses& uses) {
    return choose_eviction(shortage, uses).value_or(DiskEviction()).alloc_id;
}

TEST(DiskEviction, TakesWhoIsFurthestAboveTheirShareOfTheShortResource) {
    const DiskUses uses = {using_disk("operator", {9000, 900}, 300, Isolation::Privileged),
                           using_disk("slightly", {5100, 510}, 5000), using_disk("bytes", {900, 1}, 300),
                           using_disk("files", {200, 200}, 300)};
    EXPECT_EQ(victim_of({kFullDisk}, uses), "bytes");
    EXPECT_EQ(victim_of({.space = kFullDisk, .of_inodes = true}, uses), "files");
}

TEST(DiskEviction, SparesAnExcessThatDoesNotAccountForTheShortage) {
    const DiskUses uses = {using_disk("service", {3300, 1}, 3000)};
    DiskShortage shortage{kFullDisk};
    EXPECT_EQ(victim_of(shortage, uses), "");
    shortage.space.bytes.available = 950;
    EXPECT_EQ(victim_of(shortage, uses), "service");
    shortage.holds_allocations = false;
    EXPECT_EQ(victim_of(shortage, uses), "");
}

TEST(DiskEviction, EndsEveryShortageThatBaselineAllocationsCauseAndEvictsNobodyElse) {
    int evictions = 0;
    for (uint32_t seed = 0; seed < 2000; ++seed) {
        SCOPED_TRACE(seed);
        std::mt19937 random(seed);
        DiskShortage shortage{.space = kFullDisk, .of_inodes = random() % 2 == 0};
        auto& supply = shortage.of_inodes ? shortage.space.inodes : shortage.space.bytes;
        supply.available = random() % supply.threshold;
        DiskUses uses;
        std::map<std::string, uint64_t> excess;
        uint64_t available_within_shares = supply.available;
        for (auto left = random() % 8; left > 0; --left) {
            const uint64_t files = random() % 100;
            const FileUsage used{random() % 1500, random() % 150};
            const auto level = static_cast<Isolation>(random() % 3);
            uses.push_back(using_disk(std::to_string(left), used, files * 10, level));
            const uint64_t share = shortage.amount({files * 10, files});
            if (level != Isolation::Baseline || shortage.amount(used) <= share) continue;
            available_within_shares += excess[uses.back().alloc_id] = shortage.amount(used) - share;
        }
        while (supply.missing(kRecoveryMargin) > 0) {
            const auto victim =
                std::ranges::find(uses, victim_of(shortage, uses), &AllocRunner::DiskUse::alloc_id);
            if (victim == uses.end()) break;
            const auto worst = excess.extract(victim->alloc_id);
            ASSERT_TRUE(worst);
            for (const auto& [id, amount] : excess) ASSERT_LE(amount, worst.mapped());
            supply.available += shortage.amount(victim->directory);
            uses.erase(victim);
            ++evictions;
        }
        ASSERT_TRUE(supply.missing(kRecoveryMargin) == 0 ||
                    available_within_shares < supply.threshold * 6 / 5);
    }
    EXPECT_GT(evictions, 500);
}

}  // namespace
}  // namespace drover::agent
