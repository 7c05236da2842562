// SPDX-License-Identifier: Apache-2.0
// The seed of a randomized test.
#pragma once

#include <gtest/gtest.h>

#include <cstdio>

namespace drover::test_support {

// Prints and returns GoogleTest's seed: --gtest_random_seed or GTEST_RANDOM_SEED, else one taken from the
// clock.
inline unsigned random_seed() {
    const int seed = ::testing::UnitTest::GetInstance()->random_seed();
    std::printf("seed: --gtest_random_seed=%d\n", seed);
    std::fflush(stdout);  // a crash would lose buffered output, and a fork would duplicate it
    return static_cast<unsigned>(seed);
}

}  // namespace drover::test_support
