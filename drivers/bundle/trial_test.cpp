// SPDX-License-Identifier: Apache-2.0
// When a trial is repeated, and which of its results count.
#include "drivers/bundle/trial.h"

#include <gtest/gtest.h>

#include <future>

namespace drover::drivers::oci {
namespace {

class BackgroundTrialTest : public ::testing::Test {
 protected:
    Status check(const std::string& identity, const Status& result) {
        const auto trial = [this, result]() -> Status {
            ++runs_;
            return result;
        };
        return trials_.check(identity, trial, [] {});
    }

    const Error broken_{Code::FailedPrecondition, "broken"};
    int runs_ = 0;
    BackgroundTrial trials_{2 * kMinute};
};

TEST_F(BackgroundTrialTest, RepeatsOnlyAfterAChangeOrAFailure) {
    EXPECT_TRUE(check("old", Status()));
    EXPECT_TRUE(check("old", broken_));
    EXPECT_EQ(runs_, 1);
    EXPECT_FALSE(check("new", broken_));
    EXPECT_TRUE(check("new", Status()));
    EXPECT_EQ(runs_, 3);
}

TEST_F(BackgroundTrialTest, ATimeoutChangesNothing) {
    const Error timeout(Code::DeadlineExceeded, "timed out");
    EXPECT_TRUE(check("old", timeout));
    EXPECT_TRUE(check("old", timeout));
    EXPECT_EQ(runs_, 1);
    EXPECT_FALSE(check("new", broken_));
    EXPECT_FALSE(check("new", timeout));
}

TEST_F(BackgroundTrialTest, ASlowTrialWithholdsNothingUntilItFails) {
    std::promise<void> released, reported;
    const auto slow = [&]() -> Status {
        released.get_future().wait();
        return broken_;
    };
    const auto report = [&] { reported.set_value(); };
    BackgroundTrial impatient(0);
    EXPECT_TRUE(impatient.check("runc", slow, report));
    EXPECT_TRUE(impatient.check("runc", slow, report));
    released.set_value();
    reported.get_future().wait();
    const auto unexpected = []() -> Status {
        ADD_FAILURE() << "fetching the result started another trial";
        return {};
    };
    EXPECT_FALSE(impatient.check("runc", unexpected, [] {}));
}

}  // namespace
}  // namespace drover::drivers::oci
