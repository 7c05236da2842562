// SPDX-License-Identifier: Apache-2.0
// Reserves a port for a program that a test starts later. ports.py explains how ports are chosen and
// reserved.
#pragma once
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>

#include "base/fd.h"

namespace drover {

// Returns a port that is reserved until this process exits. Not thread-safe.
inline int free_port() {
    constexpr int kFirst = 10'000, kBlock = 50, kBlocks = 160;
    static int turn = 0, next = 0, end = 0;
    while (next < end || turn < kBlocks) {
        if (next == end) {
            const int first = kFirst + (::getpid() + turn++) % kBlocks * kBlock;
            const auto name = fmt::format("drover-test-ports-{}", first);
            sockaddr_un address{};
            address.sun_family = AF_UNIX;
            name.copy(address.sun_path + 1, name.size());
            const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
            UniqueFd lease(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
            if (::bind(lease.get(), reinterpret_cast<sockaddr*>(&address), size) != 0) continue;
            (void)lease.release();  // keep the socket open, so that the ports stay reserved
            next = first;
            end = first + kBlock;
        }
        const int port = next++;
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_port = htons(static_cast<uint16_t>(port));
        const UniqueFd probe(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
        if (::bind(probe.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0) return port;
    }
    ADD_FAILURE() << "all ports from " << kFirst << " on are leased or in use";
    return 0;
}

}  // namespace drover
