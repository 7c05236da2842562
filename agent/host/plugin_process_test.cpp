// SPDX-License-Identifier: Apache-2.0
// Tests that a spurious wake-up is not mistaken for a plugin's exit. Two watchers share one pipe, and the
// first to wake consumes the byte.
#include "agent/host/plugin_process.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

namespace drover::agent {
namespace {

TEST(PluginProcess, IgnoresASpuriousWakeUp) {
    std::array<int, 2> ends{};
    ASSERT_EQ(::pipe2(ends.data(), O_CLOEXEC | O_NONBLOCK), 0);
    const UniqueFd in(ends[0]), out(ends[1]);
    boost::asio::io_context io;
    int exits = 0;
    for (int i = 0; i < 2; ++i)
        std::make_shared<PluginProcess>(Strand(io.get_executor()), "test", ::getpid(),
                                        UniqueFd(::fcntl(in.get(), F_DUPFD_CLOEXEC, 0)),
                                        PluginProcess::Streams())
            ->watch(nullptr, [&](const std::string&) {
                char byte = 0;
                EXPECT_EQ(::read(in.get(), &byte, 1), 1);
                ++exits;
            });
    for (const int expected : {1, 2}) {
        ASSERT_EQ(::write(out.get(), "x", 1), 1);
        io.poll();
        EXPECT_EQ(exits, expected);
    }
}

}  // namespace
}  // namespace drover::agent
