// SPDX-License-Identifier: Apache-2.0
#include "agent/task/start_limiter.h"

#include <gtest/gtest.h>

namespace drover::agent {
namespace {

TEST(StartLimiter, TheNextBeginsWhenOneHasStarted) {
    boost::asio::io_context io;
    const auto turns = std::make_shared<StartLimiter>(io, 2, std::chrono::hours(1));
    std::deque<StartLimiter::Turn> held;
    for (int i = 0; i < 4; ++i)
        turns->take([&](StartLimiter::Turn turn) { held.push_back(std::move(turn)); });
    EXPECT_EQ(held.size(), 2u);
    held[1].reset();
    EXPECT_EQ(held.size(), 3u);
    held[0].reset();
    EXPECT_EQ(held.size(), 4u);
}

TEST(StartLimiter, StartsThatHangHoldNobodyUp) {
    boost::asio::io_context io;
    const auto turns = std::make_shared<StartLimiter>(io, 2, std::chrono::milliseconds(1));
    std::deque<StartLimiter::Turn> held;
    for (int i = 0; i < 7; ++i)
        turns->take([&](StartLimiter::Turn turn) { held.push_back(std::move(turn)); });
    io.run();
    EXPECT_EQ(held.size(), 7u);
}

}  // namespace
}  // namespace drover::agent
