// SPDX-License-Identifier: Apache-2.0
#include "agent/task/start_limiter.h"

#include <gtest/gtest.h>

namespace drover::agent {
namespace {

TEST(StartLimiter, ReleasingAPermitGrantsTheNext) {
    boost::asio::io_context io;
    const auto limiter = std::make_shared<StartLimiter>(io, 2, std::chrono::hours(1));
    std::deque<StartLimiter::Permit> held;
    for (int i = 0; i < 4; ++i)
        limiter->take([&](StartLimiter::Permit permit) { held.push_back(std::move(permit)); });
    EXPECT_EQ(held.size(), 2u);
    held[1].reset();
    EXPECT_EQ(held.size(), 3u);
    held[0].reset();
    EXPECT_EQ(held.size(), 4u);
}

TEST(StartLimiter, PermitsOfSlowStartsExpire) {
    boost::asio::io_context io;
    const auto limiter = std::make_shared<StartLimiter>(io, 2, std::chrono::milliseconds(1));
    std::deque<StartLimiter::Permit> held;
    for (int i = 0; i < 7; ++i)
        limiter->take([&](StartLimiter::Permit permit) { held.push_back(std::move(permit)); });
    io.run();
    EXPECT_EQ(held.size(), 7u);
}

}  // namespace
}  // namespace drover::agent
