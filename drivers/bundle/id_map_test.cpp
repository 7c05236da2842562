// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <random>

#include "drivers/bundle/bundle.h"

namespace drover::drivers::oci {
namespace {

TEST(IdMap, ShiftsEveryIdOnceExceptTheUsersOwn) {
    const IdMap ids{1000, 16};
    for (uint32_t seed = 0; seed < 200; ++seed) {
        std::mt19937 random(seed);
        std::set<uint32_t> own;
        while (random() % 4 > 0) own.insert(1 + random() % 20);
        std::map<uint32_t, uint32_t> expected, found;
        for (uint32_t id = 0; id < ids.count; ++id) expected[id] = ids.first + id;
        for (const uint32_t id : own) expected[id] = id;
        for (const auto& range : ids.ranges(own)) {
            ASSERT_GT(range.count, 0U);
            for (uint32_t i = 0; i < range.count; ++i)
                ASSERT_TRUE(found.emplace(range.inside + i, range.outside + i).second);
        }
        ASSERT_EQ(found, expected) << seed;
    }
}

}  // namespace
}  // namespace drover::drivers::oci
