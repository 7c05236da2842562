// SPDX-License-Identifier: Apache-2.0
// Limits and timeouts of service discovery.
#pragma once
#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace drover::discovery {

constexpr int kRowsMax = 100'000;  // maximum number of cached instances, and of nodes

// The delay between two reads of the service catalog grows with the number of instances, up to a second. This
// bounds the CPU cost of following a large catalog that changes constantly.
constexpr int64_t kReadGapNsPerInstance = 50 * kMicrosecond;
constexpr int64_t kReadGapNsMax = kSecond;
constexpr int64_t kRetryNs = kSecond;  // delay after a failed RPC

constexpr int64_t kWaitNsDefault = 5 * kMinute;  // for blocking queries without a `wait` parameter
constexpr int64_t kWaitNsMax = 10 * kMinute;
constexpr int64_t kFirstWaitNs = 10 * kSecond;  // how long a request waits for the first catalog

constexpr size_t kUdpBytesMax = 8192;   // maximum response size with EDNS
constexpr size_t kUdpBytesPlain = 512;  // maximum response size without EDNS
constexpr size_t kTcpBytesMax = 65'535;
constexpr size_t kTcpConnectionsMax = 256;
constexpr int64_t kTcpIdleNs = 10 * kSecond;
constexpr int kUdpBatch = 64;  // packets handled before yielding the thread
constexpr uint32_t kTtlSeconds = 1;

static_assert(kUdpBytesPlain < kUdpBytesMax && kUdpBytesMax < kTcpBytesMax);

}  // namespace drover::discovery
