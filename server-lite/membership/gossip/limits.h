// SPDX-License-Identifier: Apache-2.0
// What a pool accepts at most, from whomever, and how fast it is.
#pragma once
#include <cstddef>

#include "base/clock.h"

namespace drover::server::gossip {

constexpr size_t kMembersMax = 4096;
constexpr size_t kNameBytesMax = 255;
constexpr size_t kTagsMax = 32;
constexpr size_t kTagBytesMax = 768;  // of all names and values together: a member fits into a datagram
constexpr size_t kDatagramBytes =
    1300;                           // before it is sealed; with that and IP's headers it passes any network
constexpr size_t kRelaysMax = 256;  // pings made for others at a time
constexpr size_t kWholeBytesMax = 8u << 20;
static_assert(kTagBytesMax + 2 * kNameBytesMax < kDatagramBytes);
static_assert(kMembersMax * (kTagBytesMax + 2 * kNameBytesMax) < kWholeBytesMax);

struct Profile {
    int64_t probe_interval_ns;  // one member is asked whether it is there
    int64_t probe_timeout_ns;   // then others are asked to ask it
    int64_t gossip_interval_ns;
    int gossip_targets;
    int64_t exchange_interval_ns;  // all that is known, with one other
    int suspicion_factor;
    int64_t reconnect_interval_ns = 30 * kSecond;  // with one that has failed
    int64_t failed_kept_ns = 72 * kHour;
    int64_t left_kept_ns = 24 * kHour;
};

// Within a region, and between regions.
constexpr Profile kLan{kSecond, 500 * kMillisecond, 200 * kMillisecond, 3, 30 * kSecond, 4};
constexpr Profile kWan{5 * kSecond, 3 * kSecond, 500 * kMillisecond, 4, 60 * kSecond, 6};

}  // namespace drover::server::gossip
