// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/disk_monitor.h"

#include <gtest/gtest.h>

namespace drover::agent {
namespace {

TEST(DiskEviction, TakesTheBaselineAllocationThatIsFurthestAboveItsSize) {
    DiskUses uses = {{"operator", 9000, 300, Isolation::Privileged},
                     {"large", 8000, 8000, Isolation::Baseline},
                     {"limited", 400, 300, Isolation::Restricted}};
    EXPECT_EQ(choose_eviction(uses), nullptr);
    uses.push_back({"slightly", 5100, 5000, Isolation::Baseline});
    uses.push_back({"far", 600, 300, Isolation::Baseline});
    ASSERT_NE(choose_eviction(uses), nullptr);
    EXPECT_EQ(choose_eviction(uses)->alloc_id, "far");
}

}  // namespace
}  // namespace drover::agent
