// SPDX-License-Identifier: Apache-2.0
// How far the clocks of a cluster may differ.
#pragma once
#include <cstdlib>

#include "base/clock.h"

namespace drover::model {

// A larger difference between two clocks is a fault, and a larger jump of one clock is a step.
inline constexpr int64_t kClockToleranceNs = 10 * kSecond;

inline bool is_skewed(int64_t offset_ns) {
    return std::abs(offset_ns) > kClockToleranceNs;
}

// Returns true if a time that should have passed is so far ahead that one of the two clocks was wrong.
inline bool is_in_future(int64_t time, int64_t now) {
    return time > now + kClockToleranceNs;
}

// Returns a text such as "2h0m0s ahead of" or "30s behind".
inline std::string describe_skew(int64_t offset_ns) {
    const int64_t seconds = (std::abs(offset_ns) / (kSecond / 2) + 1) / 2;
    return format_duration(seconds * kSecond) + (offset_ns > 0 ? " ahead of" : " behind");
}

}  // namespace drover::model
