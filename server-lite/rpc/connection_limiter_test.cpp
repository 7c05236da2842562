// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/connection_limiter.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include "base/fd.h"
#include "base/files.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {
namespace {

// Opens and closes real connections, and counts them in /proc/net/tcp.
TEST(ConnectionLimiter, CountsEstablishedConnections) {
    const UniqueFd listener(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    auto* any = reinterpret_cast<sockaddr*>(&address);
    ASSERT_TRUE(::bind(listener.get(), any, size) == 0 && ::listen(listener.get(), 8) == 0 &&
                ::getsockname(listener.get(), any, &size) == 0);
    std::vector<UniqueFd> ends;
    for (int i = 0; i < 5; ++i) {
        UniqueFd caller(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
        ASSERT_EQ(::connect(caller.get(), any, size), 0);
        ends.push_back(std::move(caller));
        ends.emplace_back(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    }
    const auto count = [&] {
        return count_connections(read_file("/proc/net/tcp").value_or(""), ntohs(address.sin_port),
                                 "0100007F");
    };
    EXPECT_EQ(count(), 5);
    ends.resize(4);
    EXPECT_EQ(count(), 2);
    ConnectionLimiter callers(system_runtime(), ntohs(address.sin_port), 1);
    for (int i = 0; i < 5; ++i)
        EXPECT_EQ(callers.too_many(ends[1].get()), 0);  // loopback connections are not limited
}

}  // namespace
}  // namespace drover::server
