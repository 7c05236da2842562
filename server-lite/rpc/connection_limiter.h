// SPDX-License-Identifier: Apache-2.0
// Limits the connections per remote address on the RPC port. gRPC does not report closed connections, so the
// count is read from /proc/net/tcp, but only once an address may have exceeded the limit.
#pragma once
#include <cstdint>
#include <map>
#include <string>

namespace drover::server {

class Runtime;

class ConnectionLimiter {
 public:
    // `limit` applies per address; 0 means unlimited.
    ConnectionLimiter(Runtime& runtime, uint16_t port, int64_t limit)
        : runtime_(runtime), port_(port), limit_(limit) {}

    // Returns 0 if the newly accepted connection is allowed, otherwise its address's connection count.
    int64_t too_many(int connection);

 private:
    struct Count {
        int64_t connections = 0;  // the last count from /proc/net/tcp, plus connections accepted since
        int64_t counted_ns = 0;   // when the count was last read from /proc/net/tcp
    };
    Runtime& runtime_;
    const uint16_t port_;
    const int64_t limit_;
    std::map<std::string, Count> callers_;
};

// Counts the established connections from `address` to the local `port`. `table` and `address` are in the
// format of /proc/net/tcp.
int64_t count_connections(const std::string& table, uint16_t port, const std::string& address);

}  // namespace drover::server
