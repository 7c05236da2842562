// SPDX-License-Identifier: Apache-2.0
// ConnectionCounts: how many connections each other machine has with the cluster's port. gRPC does not tell
// when one ends, so the kernel is asked how many there are, but only about a machine that has made more than
// it may have at a time.
#pragma once
#include <cstdint>
#include <map>
#include <string>

namespace drover::server {

class Runtime;

class ConnectionLimiter {
 public:
    // `most` of each address; 0: no limit.
    ConnectionLimiter(Runtime& runtime, uint16_t port, int64_t most)
        : runtime_(runtime), port_(port), most_(most) {}

    // 0 when this connection, which was just accepted, may stay; else how many its address has with it.
    int64_t too_many(int connection);

 private:
    struct Caller {
        int64_t made = 0;        // since the kernel was asked, and what it said then
        int64_t counted_ns = 0;  // when that was
    };
    Runtime& runtime_;
    const uint16_t port_;
    const int64_t most_;
    std::map<std::string, Caller> callers_;
};

// Of a table as /proc/net/tcp has it: the open connections of this port with that address, in the table's
// writing.
int64_t count_connections(const std::string& table, uint16_t port, const std::string& address);

}  // namespace drover::server
