// SPDX-License-Identifier: Apache-2.0
// The bounds of service discovery, in one place.
#pragma once
#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace drover::discovery {

constexpr int kRowsMax = 100'000;  // instances, and nodes, that are kept

// After a change the catalogue is read anew, but no more often than this for each of its instances: a large
// one that never rests costs a share of a core, and is up to a second old.
constexpr int64_t kReadGapNsPerInstance = 50 * kMicrosecond;
constexpr int64_t kReadGapNsMax = kSecond;
constexpr int64_t kRetryNs = kSecond;  // after the cluster could not be asked

constexpr int64_t kWaitNsDefault = 5 * kMinute;  // of a blocking query that does not say
constexpr int64_t kWaitNsMax = 10 * kMinute;
constexpr int64_t kFirstWaitNs = 10 * kSecond;  // for a catalogue that was never read yet

constexpr size_t kUdpBytesMax = 8192;   // of an answer, when the question allows that much
constexpr size_t kUdpBytesPlain = 512;  // when it says nothing
constexpr size_t kTcpBytesMax = 65'535;
constexpr size_t kTcpConnectionsMax = 256;
constexpr int64_t kTcpIdleNs = 10 * kSecond;
constexpr int kUdpBatch = 64;  // questions in a row before others have their turn
constexpr uint32_t kTtlSeconds = 1;

static_assert(kUdpBytesPlain < kUdpBytesMax && kUdpBytesMax < kTcpBytesMax);

}  // namespace drover::discovery
