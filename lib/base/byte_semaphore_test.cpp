// SPDX-License-Identifier: Apache-2.0
// Tests the order and the limits of ByteSemaphore's grants.
#include "base/byte_semaphore.h"

#include <gtest/gtest.h>

#include <array>
#include <string>

namespace drover {
namespace {

class ByteSemaphoreTest : public ::testing::Test {
 protected:
    using enum ByteSemaphore::Outcome;

    ByteSemaphore::Outcome acquire(size_t number, uint64_t bytes) {
        return semaphore_.acquire(permits_.at(number), bytes,
                                  [this, number] { granted_ += std::to_string(number); });
    }

    std::string granted_;
    ByteSemaphore semaphore_{100, 200};
    std::array<ByteSemaphore::Permit, 5> permits_;
};

TEST_F(ByteSemaphoreTest, GrantsInTheOrderOfRequest) {
    ASSERT_EQ(acquire(0, 40), Granted);
    ASSERT_EQ(acquire(1, 40), Granted);
    EXPECT_EQ(acquire(2, 50), Waiting);
    EXPECT_EQ(acquire(3, 10), Waiting) << "it fits, but would starve the larger one";
    EXPECT_EQ(acquire(4, 10), Waiting);
    permits_[0].release();
    EXPECT_EQ(granted_, "23");
    permits_[3].release();
    EXPECT_EQ(granted_, "234");
}

TEST_F(ByteSemaphoreTest, AHugePermitIsGrantedAndLeavesRoom) {
    EXPECT_EQ(acquire(0, 1000), Granted);
    EXPECT_EQ(acquire(1, 50), Granted);
    EXPECT_EQ(acquire(2, 1000), Waiting) << "the first in the queue may exceed its limit";
    permits_[0].release();
    EXPECT_EQ(granted_, "2");
}

TEST_F(ByteSemaphoreTest, RefusesBeyondTheQueueAndForgetsAbandonedPlaces) {
    ASSERT_EQ(acquire(0, 50), Granted);
    ASSERT_EQ(acquire(1, 40), Granted);
    ASSERT_EQ(acquire(2, 195), Waiting);
    EXPECT_EQ(semaphore_.acquire(permits_[3], 1), Refused);
    EXPECT_EQ(acquire(3, 10), Refused);
    EXPECT_FALSE(permits_[3]);
    EXPECT_EQ(acquire(4, 5), Waiting);
    permits_[2].release();
    EXPECT_EQ(granted_, "4");
}

TEST_F(ByteSemaphoreTest, OpeningGrantsEverything) {
    for (size_t number = 0; number < 4; ++number) acquire(number, 50);
    semaphore_.open();
    EXPECT_EQ(granted_, "23");
    EXPECT_EQ(acquire(4, 50), Granted);
}

}  // namespace
}  // namespace drover
