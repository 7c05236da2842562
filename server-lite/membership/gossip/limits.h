// SPDX-License-Identifier: Apache-2.0
// Size limits and timing profiles of a gossip pool.
#pragma once
#include <cstddef>

#include "base/clock.h"

namespace drover::server::gossip {

constexpr size_t kMembersMax = 4096;
constexpr size_t kNameBytesMax = 255;
constexpr size_t kTagsMax = 32;
constexpr size_t kTagBytesMax = 768;     // total of names and values, so that a member fits one datagram
constexpr size_t kDatagramBytes = 1300;  // fits common MTUs after encryption and IP headers
constexpr size_t kRelaysMax = 256;       // concurrent indirect probes on behalf of other members
constexpr size_t kFullStateBytesMax = 8u << 20;
static_assert(kTagBytesMax + 2 * kNameBytesMax < kDatagramBytes);
static_assert(kMembersMax * (kTagBytesMax + 2 * kNameBytesMax) < kFullStateBytesMax);

struct Profile {
    int64_t probe_interval_ns;  // time between probes; each probe checks one member
    int64_t probe_timeout_ns;   // how long to wait for an ack before probing through other members
    int64_t gossip_interval_ns;
    int gossip_targets;
    int64_t exchange_interval_ns;  // time between full state exchanges with another member
    int suspicion_factor;
    int64_t reconnect_interval_ns = 30 * kSecond;  // time between attempts to reach a failed member
    int64_t failed_kept_ns = 72 * kHour;
    int64_t left_kept_ns = 24 * kHour;
};

// LAN is used within a region, WAN between regions.
constexpr Profile kLan{kSecond, 500 * kMillisecond, 200 * kMillisecond, 3, 30 * kSecond, 4};
constexpr Profile kWan{5 * kSecond, 3 * kSecond, 500 * kMillisecond, 4, 60 * kSecond, 6};

}  // namespace drover::server::gossip
